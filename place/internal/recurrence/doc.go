// SPDX-License-Identifier: Apache-2.0

// Package recurrence computes when a repeating reminder is next due. A schedule is a string, which is stored with the
// reminder: "every " and a duration, or "cron " and a cron expression.
package recurrence
