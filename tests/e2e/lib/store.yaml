# An S3 server for the scenario. Only its S3 port leaves the pod, and that port demands the keys.
apiVersion: v1
kind: Secret
metadata: {name: s3}
stringData:
  keys.json: |
    {"identities": [{
      "name": "brokers",
      "credentials": [{"accessKey": "brokers", "secretKey": "the-right-key"}],
      "actions": ["Read", "Write", "List"]
    }]}
---
apiVersion: v1
kind: Service
metadata: {name: s3}
spec:
  selector: {app: s3}
  ports: [{port: 8333}]
---
apiVersion: v1
kind: Pod
metadata:
  name: s3
  labels: {app: s3}
spec:
  automountServiceAccountToken: false
  enableServiceLinks: false
  terminationGracePeriodSeconds: 1
  securityContext: {fsGroup: 10001}
  containers:
    - name: s3
      image: IMAGE
      command:
        - weed
        - server
        - -dir=/data
        - -ip=127.0.0.1
        - -ip.bind=127.0.0.1
        - -master.telemetry=false
        - -master.volumeSizeLimitMB=256
        - -volume.max=32
        - -volume.preStopSeconds=0
        - -s3
        - -s3.ip.bind=0.0.0.0
        - -s3.config=/keys/keys.json
        - -s3.port.iceberg=0
      readinessProbe:
        tcpSocket: {port: 8333}
        periodSeconds: 1
      volumeMounts:
        - {name: data, mountPath: /data}
        - {name: keys, mountPath: /keys}
  volumes:
    - {name: data, emptyDir: {}}
    - {name: keys, secret: {secretName: s3}}
