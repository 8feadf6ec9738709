// SPDX-License-Identifier: Apache-2.0

// Package ops declares what operators see of a layer, and the backend that provides it. The layer sets its backend as a
// node-local value when it starts. So the command and the observer need no option, and do not link the layer.
//
// The types are maps on the wire, and may gain fields.
package ops
