apiVersion: apps/v1
kind: Deployment
metadata:
  name: worker-video
spec:
  # no `replicas`: KEDA sets them
  selector:
    matchLabels: { app: worker-video }
  template:
    metadata:
      labels: { app: worker-video }
    spec:
      terminationGracePeriodSeconds: 600 # more than GRACE_SECONDS
      containers:
        - name: app
          command: [node, dist/worker.js, video]
          env:
            - { name: GRACE_SECONDS, value: '590' }
            - { name: PORT, value: '8790' }
          ports:
            - { name: http, containerPort: 8790 }
          startupProbe:
            httpGet: { path: /millrace/healthz, port: http }
            periodSeconds: 2
            failureThreshold: 60
          livenessProbe:
            httpGet: { path: /millrace/healthz, port: http }
            timeoutSeconds: 10
            failureThreshold: 6 # a job may keep the event loop busy
          readinessProbe:
            httpGet: { path: /millrace/readyz, port: http }
            timeoutSeconds: 6 # it waits 5 for the database
          resources:
            requests: { cpu: '1', memory: 1Gi }
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: worker-video
spec:
  scaleTargetRef: { name: worker-video }
  minReplicaCount: 0
  maxReplicaCount: 10
  pollingInterval: 10
  cooldownPeriod: 300 # keep it above the jobs' leaseMs
  triggers:
    - type: postgresql
      authenticationRef: { name: scaler }
      metadata:
        targetQueryValue: '2' # runs for each pod
        # The runs and hooks that are running or due. Name all jobs of the pool.
        query: |
          select count(*) from millrace.queues job
          join millrace.queues q on q.id in (job.id, job.end_hook_id)
          cross join lateral (
            (select state, due_at from millrace.messages
              where queue_id = q.id and state = 'ready'
              order by priority limit 1000)
            union all
            (select state, due_at from millrace.messages
              where queue_id = q.id and state in ('delayed', 'leased')
              order by due_at limit 1000)
          ) m
          where job.name in ('transcode') and (m.state = 'leased'
            or not q.paused and (m.state = 'ready' or m.due_at <= now()))
