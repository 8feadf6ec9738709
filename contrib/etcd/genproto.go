// SPDX-License-Identifier: Apache-2.0

//go:build requirements

package etcd

// Pebble's dependencies require genproto from before it was split into modules, which makes the imports of gRPC
// ambiguous for users. This file is never compiled: it keeps a later version in go.mod.
import _ "google.golang.org/genproto/protobuf/field_mask"
