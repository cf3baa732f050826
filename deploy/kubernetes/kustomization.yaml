# The app in examples/kubernetes. docs/deploy/kubernetes.md has the secrets that it needs, and the steps of a deploy.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - migrate.yaml
  - web.yaml
  - scaler.yaml
  - worker-mail.yaml
  - worker-video.yaml
patches:
  - path: every-pod.yaml
    target:
      kind: Deployment|Job
images:
  - name: app
    newName: registry.example.com/shop
    newTag: '1'
