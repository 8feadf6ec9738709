// SPDX-License-Identifier: Apache-2.0

package guarantees

// runtimeMutations break the guarantees of the runtime, the database and rosters.
var runtimeMutations = []mutation{}
