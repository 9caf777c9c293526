# A replica set of three Pollis nodes, and two HAProxy pods that lead to its primary. All meet the
# Pod Security level "restricted". installing.md in the manual has the steps. Change the lines
# marked "yours".
apiVersion: v1
kind: ConfigMap
metadata:
  name: pollis
data:
  pollis.conf: |
    dir /var/lib/pollis
    maxmemory 1gb
    appendonly yes
    appendfsync always
    shutdown-on-sigterm failover
  # app/packaging/haproxy.cfg explains these settings. Here the nodes have names, and a server stays
  # down while its pod has no address.
  haproxy.cfg: |
    global
        maxconn 5000 # yours
    resolvers cluster
        parse-resolv-conf
        # Or HAProxy would disconnect all clients after 30 s without DNS. An old address does no
        # harm, because the check compares the node's name.
        hold timeout 24d
        hold refused 24d
        hold other 24d
    defaults
        mode tcp
        timeout client 24d
        timeout server 24d
        option tcpka
        # As the node's tcp-keepalive. A lost client's BRPOP would otherwise take jobs for 2 hours.
        clitcpka-idle 300s
        clitcpka-intvl 100s
        clitcpka-cnt 3
        timeout connect 100ms
        retries 150
        option redispatch 1
    listen replica-set
        bind :6379
        option tcp-check
        tcp-check send "SENTINEL GET-MASTER-ADDR-BY-NAME shop\r\n" # yours
        tcp-check expect min-recv 1 string-lf "\r\n%[srv_name]."
        default-server check port 26379 inter 100ms fastinter 5ms downinter 20ms fall 10 rise 1
        default-server on-marked-down shutdown-sessions resolvers cluster init-addr none
        server pollis-0 "pollis-0.pollis.${POD_NAMESPACE}.svc.${CLUSTER_DOMAIN}:6379"
        server pollis-1 "pollis-1.pollis.${POD_NAMESPACE}.svc.${CLUSTER_DOMAIN}:6379"
        server pollis-2 "pollis-2.pollis.${POD_NAMESPACE}.svc.${CLUSTER_DOMAIN}:6379"
---
# This gives each pod its name. It must list pods that are not ready: while one member is missing,
# the other two serve, but are not ready, so that no update or drain stops them.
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
    - {name: sentinel, port: 26379}
---
# The one address for clients that cannot ask a sentinel.
apiVersion: v1
kind: Service
metadata:
  name: pollis-primary
spec:
  selector:
    app: pollis-proxy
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
        - port: 26379
    - from:
        - podSelector:
            matchLabels:
              app: pollis
---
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
  replicas: 3
  podManagementPolicy: Parallel
  minReadySeconds: 35 # CoreDNS may serve a pod's former address for 30 s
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
      affinity: # the set stops if one machine takes two members with it
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app: pollis
      containers:
        - name: pollis
          image: registry.example/pollis:0.5.0 # yours
          # A pod keeps its name when its address changes. The name may have 45 characters.
          args:
            - --cluster-announce-ip
            - $(POD_NAME).pollis.$(POD_NAMESPACE).svc
            - --replica-set
            - shop # yours
            - pollis-0.pollis.$(POD_NAMESPACE).svc:6379
            - pollis-1.pollis.$(POD_NAMESPACE).svc:6379
            - pollis-2.pollis.$(POD_NAMESPACE).svc:6379
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop: [ALL]
            seccompProfile:
              type: RuntimeDefault
          ports:
            - {name: redis, containerPort: 6379}
            - {name: bus, containerPort: 16379}
            - {name: sentinel, containerPort: 26379}
          # Keep maxmemory at most 80 % of the memory limit. A CPU limit would pause the lcores.
          resources:
            requests:
              cpu: "2"
            limits:
              memory: 2560Mi
          env:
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
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: pollis-proxy
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: pollis-proxy
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: pollis-proxy
spec:
  replicas: 2
  selector:
    matchLabels:
      app: pollis-proxy
  template:
    metadata:
      labels:
        app: pollis-proxy
    spec:
      securityContext:
        runAsNonRoot: true
        runAsUser: 65534
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app: pollis-proxy
      containers:
        - name: haproxy
          image: registry.example/haproxy:2.6 # yours
          command: [haproxy, -W, -db, -f, /etc/pollis/haproxy.cfg]
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop: [ALL]
            seccompProfile:
              type: RuntimeDefault
          ports:
            - {name: redis, containerPort: 6379}
          resources: # without requests it is evicted first, and starved checks disconnect clients
            requests:
              cpu: 250m
              memory: 256Mi
          env:
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: CLUSTER_DOMAIN # HAProxy uses no search domains
              value: cluster.local # yours
          readinessProbe:
            tcpSocket:
              port: redis
          volumeMounts:
            - {name: config, mountPath: /etc/pollis}
      volumes:
        - name: config
          configMap:
            name: pollis
