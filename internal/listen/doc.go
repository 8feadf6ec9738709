// SPDX-License-Identifier: Apache-2.0

// Package listen decides from its name where a node listens, for packages service and boot.
package listen
