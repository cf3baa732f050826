# Never scale this to zero: it fires the crons and starts the runs for events, which wake the workers.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
spec:
  replicas: 2
  selector:
    matchLabels: { app: web }
  template:
    metadata:
      labels: { app: web }
    spec:
      # 5 seconds for preStop, 10 for requests, and 10 for app.close()
      terminationGracePeriodSeconds: 30
      containers:
        - name: app
          command: [node, dist/web.js]
          env:
            - { name: PORT, value: '3000' }
          ports:
            - { name: http, containerPort: 3000 }
          # a new pod needs its database, so a rollout with wrong settings stops here
          startupProbe:
            httpGet: { path: /millrace/readyz, port: http }
            timeoutSeconds: 6 # it waits 5 for the database
            periodSeconds: 2
            failureThreshold: 60
          livenessProbe:
            httpGet: { path: /millrace/healthz, port: http }
            timeoutSeconds: 5
          # not /readyz: all pods share the database, so its outage would take the whole site down
          readinessProbe:
            httpGet: { path: /millrace/healthz, port: http }
            timeoutSeconds: 5
          lifecycle:
            preStop:
              sleep: { seconds: 5 } # requests still arrive until every proxy knows that the pod stops
          resources:
            requests: { cpu: 250m, memory: 256Mi }
---
apiVersion: v1
kind: Service
metadata:
  name: web
spec:
  selector: { app: web }
  ports:
    - { name: http, port: 80, targetPort: http }
