// SPDX-License-Identifier: Apache-2.0

// Package usersql is the seam between package place and contrib/postgres for transactions that include the user's own
// tables: statements that commit with a turn, and posts and jobs that commit with a transaction of the user.
package usersql
