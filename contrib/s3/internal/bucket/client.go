// SPDX-License-Identifier: Apache-2.0

package bucket

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/ratelimit"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

// defaultRegion is also accepted by servers that have no regions.
const defaultRegion = "us-east-1"

// newClient does not use the SDK's shared configuration, whose region and endpoint could redirect the backups.
func newClient(c config, transport http.RoundTripper) *s3.Client {
	options := s3.Options{
		Region:       cmp.Or(c.region, defaultRegion),
		UsePathStyle: c.pathStyle(),
		HTTPClient:   checkedClient{transport},
		Credentials: aws.NewCredentialsCache(new(identity),
			func(o *aws.CredentialsCacheOptions) { o.ExpiryWindow = 30 * time.Second }),
		Retryer: retry.NewStandard(func(o *retry.StandardOptions) {
			o.MaxAttempts = c.attempts
			o.BaseDelay = time.Second
			o.RateLimiter = ratelimit.None // every request gets its attempts, also after an outage
			o.Retryables = append([]retry.IsErrorRetryable{retry.NoRetryCanceledError{}, retry.IsErrorRetryableFunc(temporary)},
				o.Retryables...)
		}),
		// Many other providers reject the SDK's trailing checksums. All of them check Content-MD5.
		RequestChecksumCalculation:   aws.RequestChecksumCalculationWhenRequired,
		ResponseChecksumValidation:   aws.ResponseChecksumValidationWhenRequired,
		ContinueHeaderThresholdBytes: -1,
		APIOptions:                   []func(*middleware.Stack) error{addContentMD5, addPlainRequest},
	}
	if c.endpoint.Host == amazonHost { // the SDK finds the endpoint of the region, by default without IPv6
		options.EndpointOptions.UseDualStackEndpoint = aws.DualStackEndpointStateEnabled
	} else {
		options.BaseEndpoint = new(c.endpoint.String())
	}
	return s3.New(options)
}

// temporary adds to the errors that the SDK retries.
func temporary(err error) aws.Ternary {
	if errors.As(err, new(*tls.CertificateVerificationError)) {
		return aws.FalseTernary
	}
	if errors.As(err, new(*net.DNSError)) { // the name of a container does not resolve while it restarts
		return aws.TrueTernary
	}
	switch errorCode(err) {
	case "IncompleteBody", "BadDigest", "XAmzContentSHA256Mismatch", "InternalError", "OperationAborted":
		return aws.TrueTernary
	case "InvalidRequest": // Backblaze B2 uses it for IncompleteBody
		return aws.BoolTernary(strings.Contains(err.Error(), "body was too small"))
	}
	if r, ok := errors.AsType[*smithyhttp.ResponseError](err); ok {
		status := r.HTTPStatusCode()
		if status >= 500 || status == http.StatusRequestTimeout {
			return aws.TrueTernary
		}
		if status == http.StatusBadRequest && errors.As(err, new(*smithy.DeserializationError)) {
			return aws.TrueTernary
		}
	}
	return aws.UnknownTernary
}

func errorCode(err error) string {
	if e, ok := errors.AsType[smithy.APIError](err); ok {
		return e.ErrorCode()
	}
	return ""
}

func addContentMD5(stack *middleware.Stack) error {
	if stack.ID() != "PutObject" && stack.ID() != "UploadPart" {
		return nil
	}
	return smithyhttp.AddContentChecksumMiddleware(stack)
}

// addPlainRequest removes a header and a parameter that S3 does not need, before they are signed. Proxies rewrite
// Accept-Encoding, which breaks the signature, and other providers may reject an unknown parameter.
func addPlainRequest(stack *middleware.Stack) error {
	plain := func(ctx context.Context, in middleware.FinalizeInput, next middleware.FinalizeHandler) (
		middleware.FinalizeOutput, middleware.Metadata, error) {
		r := in.Request.(*smithyhttp.Request)
		r.Header.Del("Accept-Encoding")
		query := r.URL.Query()
		query.Del("x-id")
		r.URL.RawQuery = query.Encode()
		return next.HandleFinalize(ctx, in)
	}
	return stack.Finalize.Insert(middleware.FinalizeMiddlewareFunc("PlainRequest", plain), "Signing", middleware.Before)
}
