# A patch for the Deployment of a version that has been replaced. One worker stays for the open runs
# of that version, and begins no others (docs/deploying.md).
#   kubectl patch deployment app-v1 --patch-file docker/kubernetes/application/previous.yaml
spec:
  replicas: 1
  template:
    spec:
      containers:
        - name: app
          env:
            - { name: CRANE_NEW_RUNS, value: "0" }
