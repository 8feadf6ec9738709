// SPDX-License-Identifier: Apache-2.0

// Package succession tells the code that a constructor calls that its process continues from the state of another. Such
// a process has missed what happened in between.
package succession
