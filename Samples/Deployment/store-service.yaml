# The address for Redis clients. It leads only to pods that are ready.
apiVersion: v1
kind: Service
metadata:
  name: store
spec:
  selector: {app: tickets}
  ports:
    - {name: redis, port: 6379}
