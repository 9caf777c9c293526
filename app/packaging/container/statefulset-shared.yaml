# Six Pollis nodes for any Kubernetes cluster. They use the kernel's sockets, and need no
# privileges: they meet the Pod Security level "restricted". installing.md in the manual says how
# they can share eth0 with XDP instead. Change the lines marked "yours".
apiVersion: v1
kind: ConfigMap
metadata:
  name: pollis
data:
  pollis.conf: |
    dir /var/lib/pollis
    save 3600 1 300 100 60 10000
    maxmemory 1gb
    cluster-enabled yes
    # A kill of the whole container ends the keeper too, so no crash notice is sent.
    cluster-shard-timeout 1000
    shutdown-on-sigterm failover
---
# This gives each pod its name. Restarted nodes must find each other before they can become ready.
apiVersion: v1
kind: Service
metadata:
  name: pollis
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app: pollis
  ports:
    - {name: redis, port: 6379}
---
# This name resolves to the pods that are ready. Cluster clients learn the rest from them.
apiVersion: v1
kind: Service
metadata:
  name: pollis-ready
spec:
  clusterIP: None
  selector:
    app: pollis
  ports:
    - {name: redis, port: 6379}
---
# Only the nodes need to reach the cluster bus.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: pollis
spec:
  podSelector:
    matchLabels:
      app: pollis
  ingress:
    - ports:
        - port: 6379
    - from:
        - podSelector:
            matchLabels:
              app: pollis
---
# Any two pods may be of one shard, so a drain evicts one at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: pollis
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: pollis
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: pollis
spec:
  serviceName: pollis
  replicas: 6
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels:
      app: pollis
  template:
    metadata:
      labels:
        app: pollis
    spec:
      terminationGracePeriodSeconds: 300 # the node saves its keys before it exits
      securityContext:
        runAsNonRoot: true
        runAsUser: 65534
        runAsGroup: 0
        fsGroup: 65534
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app: pollis
      containers:
        - name: pollis
          image: registry.example/pollis:0.5.0 # yours
          # A pod keeps its name when its address changes. The name may have 45 characters.
          # The machine counts as a zone, so the nodes report a shard that is on one machine.
          args:
            - --cluster-announce-ip
            - $(POD_NAME).pollis.$(POD_NAMESPACE).svc
            - --availability-zone
            - $(NODE_NAME)
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop: [ALL]
            seccompProfile:
              type: RuntimeDefault
          ports:
            - {name: redis, containerPort: 6379}
            - {name: bus, containerPort: 16379}
          # Keep maxmemory at most 80 % of the memory limit. A CPU limit would pause the lcores.
          resources:
            requests:
              cpu: "2"
            limits:
              memory: 2560Mi
          env:
            - name: NODE_NAME
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: POLLIS_CPUS
              valueFrom:
                resourceFieldRef:
                  resource: requests.cpu
            - name: POLLIS_PASSWORD
              valueFrom:
                secretKeyRef:
                  name: pollis
                  key: password
          startupProbe:
            exec:
              command: [/usr/share/pollis/container/probe, live]
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 90
          livenessProbe:
            exec:
              command: [/usr/share/pollis/container/probe, live]
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            exec:
              command: [/usr/share/pollis/container/probe, ready]
            # A replica can take over only when its peers reach it. CoreDNS may give them its former
            # address for 30 s, which they try for 15 s. A drain ignores minReadySeconds.
            initialDelaySeconds: 50
            periodSeconds: 5
            timeoutSeconds: 10
          volumeMounts:
            - {name: data, mountPath: /var/lib/pollis}
            - {name: config, mountPath: /etc/pollis}
      # Otherwise a Service with the name pollis-... would add POLLIS_* variables.
      enableServiceLinks: false
      volumes:
        - name: config
          configMap:
            name: pollis
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 8Gi
