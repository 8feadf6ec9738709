# For Kubernetes 1.30 or later. First apply rollout-policy.yaml, and create the secret:
#   kubectl create secret generic shop --from-literal=cookie="$(head -c 20 /dev/urandom | base32)"
# After the first apply: kubectl scale statefulset/shop --replicas=3
apiVersion: v1
kind: Service
metadata:
  name: shop-nodes # gives each pod its DNS name
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: shop }
  ports:
    - { name: nodes, port: 4370 }
    - { name: gossip, port: 7946 }
    - { name: gossip-udp, port: 7946, protocol: UDP }
    - { name: admin, port: 9464 }
---
apiVersion: v1
kind: Service
metadata:
  name: shop
spec:
  selector: { app: shop }
  ports: [{ name: http, port: 80, targetPort: http }]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: shop
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector: { matchLabels: { app: shop } }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: shop
spec:
  # The number of pods is left out, so that applying this file never undoes "kubectl scale".
  serviceName: shop-nodes
  podManagementPolicy: Parallel # no pod is ready before a majority runs
  minReadySeconds: 5
  selector: { matchLabels: { app: shop } }
  template:
    metadata:
      labels: { app: shop }
      annotations: { prometheus.io/scrape: "true", prometheus.io/port: "9464", prometheus.io/path: /metrics }
    spec:
      terminationGracePeriodSeconds: 60 # more than preStop, BANYAN_DRAIN and BANYAN_HTTP_STOP_TIMEOUT together
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway # not every cluster has zones
          labelSelector: { matchLabels: { app: shop } }
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          minDomains: 3 # or one machine could hold a majority; remove it in a smaller test cluster
          labelSelector: { matchLabels: { app: shop } }
          nodeTaintsPolicy: Honor
      containers:
        - name: shop
          image: shop:latest
          imagePullPolicy: IfNotPresent
          env: # variables, not args, so that the banyan command in the pod has them too
            - { name: POD, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: BANYAN_NODE, value: "shop@$(POD).shop-nodes" }
            # The nodes that create the database. Leave this as it is when you scale.
            - name: BANYAN_NODES
              value: "shop@shop-0.shop-nodes,shop@shop-1.shop-nodes,shop@shop-2.shop-nodes"
            - { name: BANYAN_ADVERTISE, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
            - { name: BANYAN_DATA, value: "/data" }
            - name: BANYAN_ZONE # empty unless the cluster copies this label from the node to the pod
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
            - { name: BANYAN_PORT, value: "4370" }
            - { name: BANYAN_HTTP, value: ":8080" }
            - { name: BANYAN_ADMIN, value: ":9464" }
            - { name: BANYAN_COOKIE_FILE, value: "/secret/cookie" }
            - { name: BANYAN_COOKIE_GROUP, value: "true" }
            - { name: BANYAN_DRAIN, value: "25s" }
            - { name: BANYAN_HTTP_STOP_TIMEOUT, value: "5s" }
            - { name: BANYAN_LOG_FORMAT, value: "json" }
            - { name: GOMEMLIMIT, value: "800MiB" } # 80 % of the limit
          ports:
            - { name: http, containerPort: 8080 }
            - { name: admin, containerPort: 9464 }
            - { name: nodes, containerPort: 4370 }
            - { name: gossip, containerPort: 7946 }
            - { name: gossip-udp, containerPort: 7946, protocol: UDP }
          resources: # no CPU limit: a throttled node misses heartbeats
            requests: { cpu: 500m, memory: 1Gi }
            limits: { memory: 1Gi }
          # A health check answers within 2 seconds, also when it fails.
          readinessProbe: { httpGet: { path: /health/ready, port: admin }, periodSeconds: 2, timeoutSeconds: 3, failureThreshold: 2 }
          livenessProbe: { httpGet: { path: /health/live, port: admin }, periodSeconds: 10, timeoutSeconds: 3, failureThreshold: 6 }
          lifecycle:
            preStop: { sleep: { seconds: 5 } } # until load balancers have dropped the pod
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: secret, mountPath: /secret, readOnly: true }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - { name: secret, secret: { secretName: shop, defaultMode: 288 } } # 0440
        - { name: tmp, emptyDir: {} }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 10Gi } }
