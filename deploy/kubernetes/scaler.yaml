# How KEDA reaches the database, as the role of scaler-role.sql.
apiVersion: keda.sh/v1alpha1
kind: TriggerAuthentication
metadata:
  name: scaler
spec:
  secretTargetRef:
    - { parameter: connection, name: scaler, key: url }
