// SPDX-License-Identifier: Apache-2.0

package db

// onKubernetes follows the advice to empty a data directory, because the generated image has no shell to do that with.
const onKubernetes = " (on Kubernetes, delete the pod's volume claim, and then the pod)"

// keptOnKubernetes follows the advice to move a data directory away, which may have the only copy of some rows.
const keptOnKubernetes = " (on Kubernetes, take a snapshot of the pod's volume, and then delete its claim and the pod)"
