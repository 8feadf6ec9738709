// SPDX-License-Identifier: Apache-2.0

// Package logs has the code of the manual's sections on logs, unique values and pages, so that it compiles.
package logs
