// SPDX-License-Identifier: Apache-2.0

// Command tracing compiles the Go blocks of docs/service.md.
package main
