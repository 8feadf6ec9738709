// SPDX-License-Identifier: Apache-2.0

// Package placehook gives packages service and servicetest what package place does not export.
package placehook
