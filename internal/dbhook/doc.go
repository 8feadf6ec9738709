// SPDX-License-Identifier: Apache-2.0

// Package dbhook gives packages place and servicetest access to parts of package db that users do not need. It cannot
// import db, so the types of db appear as type parameters.
package dbhook
