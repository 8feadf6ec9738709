// SPDX-License-Identifier: Apache-2.0

// Package pace has the timers and signals that background loops share.
package pace
