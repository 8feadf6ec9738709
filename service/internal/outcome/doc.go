// SPDX-License-Identifier: Apache-2.0

// Package outcome decides what a client may learn about an error. HTTP and the gateway for Erlang share it.
package outcome
