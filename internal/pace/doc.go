// SPDX-License-Identifier: Apache-2.0

// Package pace has the timers and signals that the background loops of place and workflow share.
package pace
