// SPDX-License-Identifier: Apache-2.0

// Package listen decides from its name where a node listens, and whether an address is public.
package listen
