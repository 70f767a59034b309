// A workflow that works for the tenant of its run.
// prints: 2 invoices of acme

import { step, workflow } from 'crane-runtime'

const countInvoices = step('count_invoices', (tenant?: string) => (tenant === 'acme' ? 2 : 0))

const report = workflow('report', {
  concurrency: { key: '${run.tenant}', limit: 5 },
  run: async (_, ctx) => `${await countInvoices(ctx.tenant)} invoices of ${ctx.tenant}`,
})

console.log(await report.options({ labels: { customer: 'acme' }, priority: 'low' }).run())
