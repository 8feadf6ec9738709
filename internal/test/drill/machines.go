// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"time"
)

// workers are the machines that run pods.
var workers = []string{"worker-a", "worker-b", "worker-c"}

// startMachines registers the workers, and a control plane that is labeled and tainted as kubeadm does it. It reports
// them as ready until the drill exits.
func startMachines(api *apiServer) {
	const role = "node-role.kubernetes.io/control-plane"
	must(api.do("POST", "/api/v1/nodes", fmt.Sprintf(`{"spec":{"taints":[{"key":%[1]q,"effect":"NoSchedule"}]},
		"metadata":{"name":"control","labels":{"kubernetes.io/hostname":"control",%[1]q:""}}}`, role)))
	for _, name := range workers {
		node := fmt.Sprintf(`{"metadata":{"name":%[1]q,"labels":{"kubernetes.io/hostname":%[1]q}}}`, name)
		must(api.do("POST", "/api/v1/nodes", node))
	}
	go func() {
		for ; ; <-time.After(10 * time.Second) {
			const size = `{"cpu":"8","memory":"16Gi","pods":"110"}`
			status := fmt.Sprintf(`{"status":{"capacity":%[1]s,"allocatable":%[1]s,
				"conditions":[{"type":"Ready","status":"True","lastHeartbeatTime":%q}]}}`, size, timestamp())
			for _, name := range append([]string{"control"}, workers...) {
				must(api.do("PATCH", "/api/v1/nodes/"+name+"/status", status))
			}
		}
	}()
}

// provision gives a claim a volume that any machine can attach. The controller manager completes the binding.
func provision(api *apiServer, claim metadata) {
	must(api.do("POST", "/api/v1/persistentvolumes", fmt.Sprintf(`{"metadata":{"name":%[1]q},"spec":{
		"capacity":{"storage":"10Gi"},"accessModes":["ReadWriteOnce"],"hostPath":{"path":"/%[1]s"},
		"claimRef":{"namespace":"default","name":%[2]q,"uid":%[1]q}}}`, claim.UID, claim.Name)))
	// Without a change, the controller would check the claim again only after 15 seconds.
	patch := fmt.Sprintf(`{"spec":{"volumeName":%q}}`, claim.UID)
	must(api.do("PATCH", namespace+"persistentvolumeclaims/"+claim.Name, patch))
}

func timestamp() string { return time.Now().UTC().Format(time.RFC3339) }
