// SPDX-License-Identifier: Apache-2.0

package guarantees

// stateMutations break the guarantees of entities, their messages and operations.
var stateMutations = []mutation{}
