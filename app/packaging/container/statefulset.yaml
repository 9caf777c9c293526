# Six Pollis nodes, each on an SR-IOV virtual function. installing.md in the manual lists what the
# Kubernetes cluster must provide. IPC_LOCK needs the Pod Security level "privileged". Change the
# lines that are marked "yours".
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata:
  name: pollis
  annotations:
    k8s.v1.cni.cncf.io/resourceName: intel.com/sriov_vfio # yours
spec:
  config: |
    {"cniVersion": "0.3.1", "name": "pollis", "type": "sriov"}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: pollis
data:
  pollis.conf: |
    dir /var/lib/pollis
    save 3600 1 300 100 60 10000
    maxmemory 1500mb
    cluster-enabled yes
    # A kill of the whole container ends the keeper too, so no crash notice is sent.
    cluster-shard-timeout 1000
    shutdown-on-sigterm failover
---
# A StatefulSet needs this Service for its pods' names. Clients cannot use it, because it lists the
# pods' first interfaces, and the nodes are not there.
apiVersion: v1
kind: Service
metadata:
  name: pollis
spec:
  clusterIP: None
  selector:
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
      annotations:
        k8s.v1.cni.cncf.io/networks: pollis
    spec:
      terminationGracePeriodSeconds: 300 # the node saves its keys before it exits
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
          # The machine counts as a zone, so the nodes report a shard that is on one machine.
          args: [--availability-zone, "$(NODE_NAME)"]
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop: [ALL]
              add: [IPC_LOCK]
          # Whole CPUs, and limits without separate requests, give the pod exclusive cores.
          resources:
            limits:
              cpu: "3"
              memory: 512Mi
              hugepages-2Mi: 2Gi
              intel.com/sriov_vfio: "1" # yours
          env:
            - name: NODE_NAME
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            - name: POD_INDEX
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            # DNS does not know this network, so each pod keeps its address: .10 to .19 for the
            # first ten, and .110 to .199 for further ones.
            - name: POLLIS_IP
              value: 192.0.2.1$(POD_INDEX)/24 # yours
            - name: POLLIS_CPUS
              valueFrom:
                resourceFieldRef:
                  resource: limits.cpu
            - name: POLLIS_HELPER_CPUS # for disk writes, TLS handshakes and the probes
              value: "1"
            - name: POLLIS_HUGEPAGES_MB
              valueFrom:
                resourceFieldRef:
                  resource: limits.hugepages-2Mi
                  divisor: 1Mi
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
