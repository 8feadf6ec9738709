# A Parallel StatefulSet begins a rollout although another pod is down, and ignores the disruption budget. This policy
# makes it wait until all pods are ready.
#
# It is cluster-scoped and serves all namespaces. Apply it once, and do not delete it with the service: an API server
# that has lost its last policy with such parameters stops following them (kubernetes/kubernetes#130887).
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: shop-one-pod-at-a-time
spec:
  paramKind: { apiVersion: policy/v1, kind: PodDisruptionBudget }
  matchConstraints:
    objectSelector: { matchLabels: { app: shop } }
    resourceRules: [{ apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [DELETE] }]
  matchConditions:
    - name: by-the-controller
      expression: >-
        request.userInfo.username in
        ['system:serviceaccount:kube-system:statefulset-controller', 'system:kube-controller-manager']
    - name: pod-is-ready
      expression: "oldObject.status.?conditions.orValue([]).exists(c, c.type == 'Ready' && c.status == 'True')"
  validations:
    - expression: params.status.currentHealthy >= params.status.expectedPods
      message: waiting until all other pods are ready; delete a pod that needs the new template to recover
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: shop-one-pod-at-a-time
spec:
  policyName: shop-one-pod-at-a-time
  paramRef: { name: shop, parameterNotFoundAction: Allow }
  validationActions: [Deny]
