apiVersion: v1
kind: Service
metadata:
  name: bank
  # annotations: # for ingress/gke.yaml
  #   cloud.google.com/backend-config: '{"default": "readiness"}'
  #   cloud.google.com/neg: '{"ingress": true}'
spec:
  selector: {app.kubernetes.io/name: bank}
  ports:
    - {name: api, port: 9001, targetPort: api}
---
# Nodes keep their state in PostgreSQL, so they need neither stable names nor disks. A Deployment can start all new pods before it
# stops the old ones, so each shard moves once in an update. A StatefulSet would replace the pods one at a time, and would not
# replace a pod on a lost machine until an operator deletes it.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: bank
  labels: {app.kubernetes.io/name: bank}
spec:
  replicas: 3
  selector: {matchLabels: {app.kubernetes.io/name: bank}}
  strategy:
    rollingUpdate: {maxSurge: 100%, maxUnavailable: 0}
  minReadySeconds: 15 # the other new pods are ready by then, too
  template:
    metadata:
      labels: {app.kubernetes.io/name: bank}
      annotations:
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: tmp # an emptyDir would otherwise prevent scaling down
        # These take effect only in a service mesh. Traffic between nodes bypasses the sidecar, so that its restarts do not partition
        # the cluster. A native sidecar starts before the node and stops after it, so that the node always reaches its store.
        traffic.sidecar.istio.io/excludeInboundPorts: "9002,25520"
        traffic.sidecar.istio.io/excludeOutboundPorts: "9002,25520"
        sidecar.istio.io/nativeSidecar: "true"
        config.linkerd.io/skip-inbound-ports: "9002,25520"
        config.linkerd.io/skip-outbound-ports: "9002,25520"
        config.beta.linkerd.io/proxy-enable-native-sidecar: "true"
        config.alpha.linkerd.io/proxy-enable-native-sidecar: "true" # its name in older releases
    spec:
      serviceAccountName: bank
      enableServiceLinks: false
      terminationGracePeriodSeconds: 120 # a node refuses to start if its shutdown, 110 s at most, does not fit
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app.kubernetes.io/name: bank}}
          matchLabelKeys: [pod-template-hash]
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app.kubernetes.io/name: bank}}
          matchLabelKeys: [pod-template-hash]
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532 # lets the program read the secret
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: bank
          image: demo-bank
          imagePullPolicy: IfNotPresent
          args: [serve]
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            # Kubernetes copies this label from the machine to the pod since 1.35. Before, nodes have no zone.
            - {name: HOLDFAST_ZONE, valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}}
            - {name: HOLDFAST_DISCOVERY, value: "kubernetes:app.kubernetes.io/name=bank?port=management"}
            - {name: HOLDFAST_REQUIRED_CONTACT_POINTS, value: "1"} # the store prevents a second cluster
            # These two suit a quarter of a CPU and 512 MiB. Go does not see the request, so raise GOMAXPROCS together with it.
            - {name: GOMAXPROCS, value: "1"}
            - {name: GOGC, value: "200"}
            - {name: HOLDFAST_STORE, value: "postgres://bank@postgres/bank?sslmode=disable"}
            - {name: PGPASSWORD_FILE, value: /etc/bank/password}
            - {name: HOLDFAST_MANAGEMENT_TOKEN_FILE, value: /etc/bank/token}
          resources:
            requests: {cpu: 250m, memory: 512Mi}
            limits: {memory: 512Mi} # package app derives Go's memory limit from this
          ports:
            - {name: api, containerPort: 9001}
            - {name: management, containerPort: 9002}
            - {name: cluster, containerPort: 25520}
          startupProbe: # a node may wait for the others, or for its store, for half an hour
            httpGet: {path: /startup, port: management}
            periodSeconds: 2
            failureThreshold: 900
          livenessProbe:
            httpGet: {path: /alive, port: management}
            timeoutSeconds: 3
          readinessProbe:
            httpGet: {path: /ready, port: management}
            periodSeconds: 2
            failureThreshold: 2
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: secrets, mountPath: /etc/bank, readOnly: true} # a subPath would never be updated
            - {name: tmp, mountPath: /tmp} # for large uploads and os.CreateTemp
      volumes:
        - name: secrets
          secret: {secretName: bank, defaultMode: 0440}
        - name: tmp
          emptyDir: {sizeLimit: 1Gi} # a pod that exceeds the limit is evicted
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: bank
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow # a machine can be drained while the bank is down
  selector: {matchLabels: {app.kubernetes.io/name: bank}}
