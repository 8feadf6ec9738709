// SPDX-License-Identifier: Apache-2.0

package guarantees

// workMutations break the guarantees of logs, jobs and workflows.
var workMutations = []mutation{}
