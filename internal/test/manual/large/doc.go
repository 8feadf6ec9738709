// SPDX-License-Identifier: Apache-2.0

// Package large has the code of docs/entities.md, and tests it.
package large
