// SPDX-License-Identifier: Apache-2.0

// Package jsonb tells which JSON a jsonb column accepts.
package jsonb
