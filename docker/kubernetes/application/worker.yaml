# The workers of one version of your application (docs/deploying.md). Each version has a Deployment
# of its own, so replace v2 everywhere, for example with the commit.
#   kubectl apply -f docker/kubernetes/application/worker.yaml
# Needs the secret app, whose key work-token has a token with the role work.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: app-v2
spec:
  replicas: 3
  selector:
    matchLabels: { app.kubernetes.io/name: app, app.kubernetes.io/version: v2 }
  # A pod stops only when its successor has had time to connect. If a version had no worker for a
  # moment, its runs would go to another one.
  strategy: { rollingUpdate: { maxUnavailable: 0 } }
  minReadySeconds: 15
  template:
    metadata:
      labels: { app.kubernetes.io/name: app, app.kubernetes.io/version: v2 }
    spec:
      automountServiceAccountToken: false
      # Kubernetes would set variables named after services, which Crane could take for settings.
      enableServiceLinks: false
      # Running steps get 25 seconds.
      terminationGracePeriodSeconds: 35
      containers:
        - name: app
          image: my/app:v2
          command: [python, app.py]
          env:
            - { name: CRANE_SERVER, value: "http://crane:8080" }
            - { name: CRANE_CODE_VERSION, value: v2 }
            # previous.yaml changes this. Applying this file again changes it back.
            - { name: CRANE_NEW_RUNS, value: "1" }
            - name: CRANE_TOKEN
              valueFrom: { secretKeyRef: { name: app, key: work-token } }
