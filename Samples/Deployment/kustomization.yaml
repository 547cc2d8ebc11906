# Lets the pods of kubernetes.yaml run the store for Redis clients in place of the sample's service. `kubectl kustomize` prints the result.
resources: [kubernetes.yaml, store-service.yaml]
patches:
  - patch: |
      apiVersion: apps/v1
      kind: StatefulSet
      metadata:
        name: tickets
      spec:
        template:
          spec:
            containers:
              - name: tickets
                command: [tini, --, lockstep, store, --bind=0.0.0.0, --password-file=/run/secret/password]
                ports:
                  - {name: redis, containerPort: 6379}
                volumeMounts:
                  - {name: secret, mountPath: /run/secret, readOnly: true}
