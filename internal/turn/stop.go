// SPDX-License-Identifier: Apache-2.0

package turn

// StopRequest is the plain message that replaces the exit signal of a parent or of Node.Stop, for a server that needs
// further turns to stop. The server must then exit within a bounded time.
type StopRequest struct{}
