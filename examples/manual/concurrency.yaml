# run: serve crane serve
# run: for _ in 1 2; do crane run concurrency.yaml --detach; done
# run: crane runs list
# prints: pending

# billing.yaml
concurrency: { key: "billing/${input.customer}" }
input: { customer: ada }
steps:
  - { id: bill, wait: 1h }
