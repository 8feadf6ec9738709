// SPDX-License-Identifier: Apache-2.0

package bucket

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/feature/s3/transfermanager"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/banyan-go/banyan/backup"
	_ "github.com/banyan-go/banyan/contrib/s3/internal/fit" // checks the version of the root module
)

const (
	// defaultPartSize allows 429 GiB. Parts cannot grow with the upload, because Cloudflare R2 requires equal sizes.
	defaultPartSize = 44 << 20
	// These are limits of S3.
	minPartSize = 5 << 20
	maxParts    = 10000
	// maxPartSize is less than S3 allows, because parts are held in memory.
	maxPartSize = 1 << 30

	abortTimeout = 10 * time.Second
	// uploadMetadata identifies the upload that created an object.
	uploadMetadata = "banyan-upload"
)

type store struct {
	config
	base     *s3.Client                // for the configured or the default region
	regional atomic.Pointer[s3.Client] // for the region that the server has reported
}

// Open checks a URL and returns its store. It does not use the network.
func Open(url string) (backup.Store, error) {
	c, err := parse(url)
	if err != nil {
		return nil, err
	}
	transport, err := newTransport(c.timeout)
	if err != nil {
		return nil, err
	}
	return &store{config: c, base: newClient(c, transport)}, nil
}

// client returns the client for the region of the bucket. Unless that is configured, it asks the server once.
func (s *store) client(ctx context.Context) (*s3.Client, error) {
	if s.region != "" {
		return s.base, nil
	}
	if client := s.regional.Load(); client != nil {
		return client, nil
	}
	region, err := s.askRegion(ctx)
	if err != nil {
		return nil, err
	}
	options := s.base.Options()
	options.Region = cmp.Or(region, defaultRegion)
	client := s3.New(options)
	s.regional.Store(client)
	return client, nil
}

// askRegion returns the region of the bucket, or "" if the server names none.
func (s *store) askRegion(ctx context.Context) (string, error) {
	addressing := func(o *s3.Options) { o.UsePathStyle = s.addressing != "virtual" }
	location, err := s.base.GetBucketLocation(ctx, &s3.GetBucketLocationInput{Bucket: &s.bucket}, addressing)
	switch code := errorCode(err); {
	case err == nil && location.LocationConstraint == types.BucketLocationConstraintEu:
		return "eu-west-1", nil
	case err == nil:
		return strings.TrimSpace(string(location.LocationConstraint)), nil
	case code != "" && regionInError(err) != "":
		return regionInError(err), nil
	case code == "NotImplemented":
		return "", nil
	case code != "AccessDenied":
		return "", err
	}
	// The service needs no permission for either request. Amazon names the region even when it refuses this one.
	head, err := s.base.HeadBucket(ctx, &s3.HeadBucketInput{Bucket: &s.bucket}, addressing)
	switch {
	case err == nil:
		return aws.ToString(head.BucketRegion), nil
	case errorCode(err) != "":
		return regionInError(err), nil
	}
	return "", err
}

func regionInError(err error) string {
	if refusal, ok := errors.AsType[*smithyhttp.ResponseError](err); ok {
		return refusal.Response.Header.Get(regionHeader)
	}
	return ""
}

func (s *store) List(ctx context.Context, after string) ([]backup.Object, error) {
	list, err := s.list(ctx, after)
	return list, s.explain("list", "", err)
}

func (s *store) list(ctx context.Context, after string) (list []backup.Object, _ error) {
	client, err := s.client(ctx)
	if err != nil {
		return nil, err
	}
	input := &s3.ListObjectsV2Input{Bucket: &s.bucket, Prefix: &s.prefix, Delimiter: new("/"), EncodingType: types.EncodingTypeUrl}
	if after != "" {
		input.StartAfter = new(s.prefix + after)
	}
	tokens := map[string]bool{}
	for pages := s3.NewListObjectsV2Paginator(client, input); pages.HasMorePages(); {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return nil, err
		}
		token := aws.ToString(page.NextContinuationToken)
		if pages.HasMorePages() && tokens[token] {
			return nil, errors.New("the server repeats a page of the listing: check the endpoint and any proxy")
		}
		tokens[token] = true
		for _, o := range page.Contents {
			key := aws.ToString(o.Key)
			if page.EncodingType == types.EncodingTypeUrl {
				key, err = url.QueryUnescape(key)
				if err != nil {
					return nil, fmt.Errorf("invalid key in the listing: %w", err)
				}
			}
			if name := strings.TrimPrefix(key, s.prefix); name > after && !strings.Contains(name, "/") {
				list = append(list, backup.Object{Name: name, Size: aws.ToInt64(o.Size), Modified: aws.ToTime(o.LastModified)})
			}
		}
	}
	return list, nil
}

func (s *store) Put(ctx context.Context, name string, r io.Reader) error {
	return s.explain("put", name, s.put(ctx, s.prefix+name, r))
}

func (s *store) put(ctx context.Context, key string, r io.Reader) error {
	client, err := s.client(ctx)
	if err != nil {
		return err
	}
	token := rand.Text()
	uploader := transfermanager.New(uploadClient{client, token}, func(o *transfermanager.Options) {
		o.PartSizeBytes, o.MultipartUploadThreshold = s.partSize, s.partSize
		o.Concurrency = 1 // each further request holds another part in memory
		o.RequestChecksumCalculation = aws.RequestChecksumCalculationWhenRequired
		o.FailTimeout = abortTimeout // or else a canceled upload is not aborted
	})
	_, err = uploader.UploadObject(ctx, &transfermanager.UploadObjectInput{
		Bucket:      &s.bucket,
		Key:         &key,
		ContentType: new("application/octet-stream"),
		Metadata:    map[string]string{uploadMetadata: token},
		// This also hides the Seek method of a pipe, which the uploader would call.
		Body: http.MaxBytesReader(nil, io.NopCloser(r), s.partSize*maxParts),
	})
	if errors.As(err, new(*http.MaxBytesError)) {
		return fmt.Errorf("the backup is larger than %d parts of %d MiB: raise part-size in the URL", maxParts, s.partSize>>20)
	}
	return err
}

// uploadClient is the client for one upload.
type uploadClient struct {
	*s3.Client
	token string // the value of uploadMetadata
}

// CompleteMultipartUpload also succeeds if an attempt completed the upload, and its response was lost.
func (c uploadClient) CompleteMultipartUpload(ctx context.Context, in *s3.CompleteMultipartUploadInput,
	options ...func(*s3.Options)) (*s3.CompleteMultipartUploadOutput, error) {
	out, err := c.Client.CompleteMultipartUpload(ctx, in, options...)
	if errorCode(err) == "NoSuchUpload" {
		head, headErr := c.HeadObject(ctx, &s3.HeadObjectInput{Bucket: in.Bucket, Key: in.Key})
		if headErr == nil && head.Metadata[uploadMetadata] == c.token {
			return &s3.CompleteMultipartUploadOutput{}, nil
		}
	}
	return out, err
}

// AbortMultipartUpload never fails, because the uploader would put its error before the cause of the abort.
func (c uploadClient) AbortMultipartUpload(ctx context.Context, in *s3.AbortMultipartUploadInput,
	options ...func(*s3.Options)) (*s3.AbortMultipartUploadOutput, error) {
	_, _ = c.Client.AbortMultipartUpload(ctx, in, options...) // otherwise the bucket's lifecycle rule does it
	return &s3.AbortMultipartUploadOutput{}, nil
}

func (s *store) Delete(ctx context.Context, name string) error {
	client, err := s.client(ctx)
	if err == nil {
		_, err = client.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &s.bucket, Key: new(s.prefix + name)})
	}
	if errorCode(err) == "NoSuchKey" {
		return nil
	}
	return s.explain("delete", name, err)
}

// explain adds the operation, the object and a remedy to an error.
func (s *store) explain(op, name string, err error) error {
	if err == nil {
		return nil
	}
	switch code := errorCode(err); code {
	case "NoSuchKey":
		err = fs.ErrNotExist
	case "NoSuchBucket":
		err = errors.New("the bucket does not exist: create it, or check the URL")
	case "InvalidAccessKeyId", "SignatureDoesNotMatch", "ExpiredToken", "InvalidToken":
		err = fmt.Errorf("the credentials were rejected (%s): check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY", code)
	case "AccessDenied":
		err = fmt.Errorf("%w (the credentials must allow listing the bucket, and getting, putting and deleting objects)", err)
	case "AuthorizationHeaderMalformed", "PermanentRedirect", "TemporaryRedirect", "InvalidRegion":
		err = fmt.Errorf("%w (set ?region= to the region of the bucket)", err)
	}
	return fmt.Errorf("%s s3://%s/%s%s at %s: %w", op, s.bucket, s.prefix, name, s.endpoint.Host, err)
}
