// SPDX-License-Identifier: Apache-2.0

// Package bucket implements backup.Store on S3. Package s3 documents its URLs.
package bucket
