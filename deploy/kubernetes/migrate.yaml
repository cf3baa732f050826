# Runs before the pods of a new version start. Those of the old version keep working meanwhile.
apiVersion: batch/v1
kind: Job
metadata:
  name: migrate
  labels: { app: migrate }
spec:
  backoffLimit: 3
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: app
          command: [node_modules/.bin/millrace, migrate, --deploy]
          resources:
            requests: { cpu: 100m, memory: 256Mi }
