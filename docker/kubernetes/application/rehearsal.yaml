# Replays the open runs with a new version of your application, before its workers start. The Job
# completes only if all of them would continue, and its log has the table (docs/deploying.md).
#   kubectl apply -f docker/kubernetes/application/rehearsal.yaml
# Needs the program crane in the image, and the secret app with the keys operate-token and
# work-token, whose tokens have these roles.
apiVersion: batch/v1
kind: Job
metadata:
  name: app-v2-rehearsal
spec:
  # A second attempt would have the same verdicts.
  backoffLimit: 0
  ttlSecondsAfterFinished: 86400
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      containers:
        - name: rehearsal
          image: my/app:v2
          command: [crane, eval, run, --open]
          args: [--work, python app.py, --work-token-file, /run/secrets/app/work-token]
          env:
            - { name: CRANE_SERVER, value: "http://crane:8080" }
            - { name: CRANE_CODE_VERSION, value: v2 }
            - name: CRANE_TOKEN
              valueFrom: { secretKeyRef: { name: app, key: operate-token } }
          volumeMounts:
            - { name: secrets, mountPath: /run/secrets/app, readOnly: true }
      volumes:
        - name: secrets
          secret: { secretName: app, items: [{ key: work-token, path: work-token }] }
