# A patch with what all pods share. It meets the `restricted` Pod Security level.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: every-pod
spec:
  template:
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000 # `node` in Node's images
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: app
          image: app
          envFrom:
            - secretRef: { name: app }
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
