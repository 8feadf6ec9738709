// SPDX-License-Identifier: Apache-2.0

// Package retire stops a server gracefully. Pools use it to move their processes.
package retire
