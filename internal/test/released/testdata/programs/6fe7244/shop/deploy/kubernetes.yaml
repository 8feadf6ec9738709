# kubectl create secret generic shop --from-literal=cookie=$(head -c 32 /dev/urandom | base64 | tr -dc a-zA-Z0-9)
apiVersion: v1
kind: Service
metadata:
  name: shop-nodes # the nodes' own names
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: shop }
  ports: [{ name: gossip, port: 7946 }]
---
apiVersion: v1
kind: Service
metadata:
  name: shop
spec:
  selector: { app: shop }
  ports: [{ port: 80, targetPort: 8080 }]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: shop
spec:
  maxUnavailable: 1
  selector: { matchLabels: { app: shop } }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: shop
spec:
  serviceName: shop-nodes
  replicas: 3
  podManagementPolicy: Parallel
  selector: { matchLabels: { app: shop } }
  template:
    metadata:
      labels: { app: shop }
    spec:
      terminationGracePeriodSeconds: 40 # more than -drain
      securityContext: { runAsNonRoot: true, runAsUser: 65532, fsGroup: 65532 }
      containers:
        - name: shop
          image: shop:latest
          args:
            - -node=shop@$(POD).shop-nodes
            - -nodes=shop@shop-0.shop-nodes,shop@shop-1.shop-nodes,shop@shop-2.shop-nodes
            - -data=/data
            - -http=0.0.0.0:8080
            - -cookie-file=/secret/cookie
            - -cookie-group
          env:
            - name: POD
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
          readinessProbe: { httpGet: { path: /health/ready, port: 8080 }, periodSeconds: 2 }
          livenessProbe: { httpGet: { path: /health/live, port: 8080 }, periodSeconds: 10, failureThreshold: 6 }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: secret, mountPath: /secret, readOnly: true }
      volumes:
        - name: secret
          secret: { secretName: shop, defaultMode: 288 } # 0440
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 1Gi } }
