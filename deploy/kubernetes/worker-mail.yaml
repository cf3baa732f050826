apiVersion: apps/v1
kind: Deployment
metadata:
  name: worker-mail
spec:
  # no `replicas`: KEDA sets them
  selector:
    matchLabels: { app: worker-mail }
  template:
    metadata:
      labels: { app: worker-mail }
    spec:
      terminationGracePeriodSeconds: 30 # more than GRACE_SECONDS
      containers:
        - name: app
          command: [node, dist/worker.js, mail]
          env:
            - { name: GRACE_SECONDS, value: '25' }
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
            requests: { cpu: 250m, memory: 256Mi }
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: worker-mail
spec:
  scaleTargetRef: { name: worker-mail }
  minReplicaCount: 0
  maxReplicaCount: 5
  pollingInterval: 10
  cooldownPeriod: 300 # keep it above the jobs' leaseMs
  triggers:
    - type: postgresql
      authenticationRef: { name: scaler }
      metadata:
        targetQueryValue: '10' # runs for each pod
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
          where job.name in ('welcome', 'digest') and (m.state = 'leased'
            or not q.paused and (m.state = 'ready' or m.due_at <= now()))
