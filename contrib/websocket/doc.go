// SPDX-License-Identifier: Apache-2.0

// Package websocket is a tested example that sends the states of an entity over a WebSocket, with
// github.com/coder/websocket. It has no API: copy the handler from handler_test.go. It is a separate module, so that
// Banyan does not depend on that library.
package websocket
