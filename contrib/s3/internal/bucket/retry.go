// SPDX-License-Identifier: Apache-2.0

package bucket

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
)

// retry replaces the client's own retries, which cover neither response bodies nor checksum errors.
func (s *store) retry(ctx context.Context, request func() error) error {
	for attempt := 1; ; attempt++ {
		err := request()
		if err == nil || attempt == s.attempts || !temporary(err) {
			return err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w (last error: %v)", context.Cause(ctx), err)
		case <-time.After(250 * time.Millisecond << min(attempt, 6)):
		}
	}
}

func temporary(err error) bool {
	if errors.Is(err, errNoCredentials) {
		return errors.As(err, new(*net.OpError))
	}
	r := minio.ToErrorResponse(err)
	switch r.Code {
	case "":
		return !errors.Is(err, errChanged) && !errors.As(err, new(*tls.CertificateVerificationError))
	case "RequestTimeout", "IncompleteBody", "BadDigest", "XAmzContentSHA256Mismatch", "InternalError", "SlowDown",
		"OperationAborted":
		return true
	case "InvalidRequest": // Backblaze B2 uses it for IncompleteBody
		return strings.Contains(r.Message, "body was too small")
	}
	switch r.StatusCode {
	case http.StatusOK: // the server sends the status before it completes an upload
		return true
	case http.StatusBadRequest: // the code is the status line if the body was unreadable
		return strings.HasPrefix(r.Code, "400")
	}
	return r.StatusCode >= 500 || r.StatusCode == http.StatusTooManyRequests || r.StatusCode == http.StatusRequestTimeout
}

// explain adds the operation, the object and a remedy to an error.
func (s *store) explain(op, name string, err error) error {
	if err == nil {
		return nil
	}
	switch r := minio.ToErrorResponse(err); r.Code {
	case "NoSuchKey":
		err = fs.ErrNotExist
	case "NoSuchBucket":
		err = errors.New("the bucket does not exist: create it, or check the URL")
	case "InvalidAccessKeyId", "SignatureDoesNotMatch", "ExpiredToken", "InvalidToken":
		err = fmt.Errorf("the credentials were rejected (%s): check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY", r.Code)
	case "AccessDenied":
		err = fmt.Errorf("%w (the credentials must allow listing the bucket, and getting, putting and deleting objects)", err)
	case "AuthorizationHeaderMalformed", "PermanentRedirect", "InvalidRegion":
		err = fmt.Errorf("%w (set ?region= to the region of the bucket)", err)
	}
	return fmt.Errorf("%s s3://%s/%s%s at %s: %w", op, s.bucket, s.prefix, name, s.endpoint.Host, err)
}
