// SPDX-License-Identifier: Apache-2.0

package dbhook

// A service drains with less free space than DiskLow, while the database still writes to space that it has reserved.
// It resumes with DiskEnough, which is what a failed database needs to open again.
const DiskLow, DiskEnough = 16 << 20, 32 << 20
