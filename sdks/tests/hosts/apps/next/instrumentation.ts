// instrumentation.ts
export async function register() {
  if (process.env.NEXT_RUNTIME === 'nodejs') {
    const { running } = await import('crane-runtime')
    await import('./workflows')
    await running()
  }
}
