// SPDX-License-Identifier: Apache-2.0

package bucket

import (
	"bytes"
	"context"
	"crypto/md5"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io"
	"time"

	"github.com/minio/minio-go/v7"
)

const (
	// defaultPartSize allows 429 GiB. Parts cannot grow with the upload, because Cloudflare R2 requires equal sizes.
	defaultPartSize = 44 << 20
	// These are limits of S3.
	minPartSize = 5 << 20
	maxParts    = 10000
	// maxPartSize is less than S3 allows, because a part is held in memory.
	maxPartSize = 1 << 30

	abortTimeout = 10 * time.Second
	// uploadHeader identifies the upload that created an object.
	uploadHeader = "X-Amz-Meta-Banyan-Upload"
)

type part struct {
	data        []byte
	md5, sha256 string
}

// readPart reads the next part. Each has its own buffer, which a failed request may still be reading.
func (s *store) readPart(r io.Reader, first bool) (part, error) {
	read := io.ReadAll // most objects are small
	if !first {
		read = s.readLarge
	}
	data, err := read(io.LimitReader(r, int64(s.partSize)))
	m, h := md5.Sum(data), sha256.Sum256(data)
	return part{data, base64.StdEncoding.EncodeToString(m[:]), hex.EncodeToString(h[:])}, err
}

// readLarge reads up to a part with one allocation. io.ReadAll would need twice the memory.
func (s *store) readLarge(r io.Reader) ([]byte, error) {
	buffer := bytes.NewBuffer(make([]byte, 0, s.partSize+bytes.MinRead))
	_, err := buffer.ReadFrom(r)
	return buffer.Bytes(), err
}

func (s *store) Put(ctx context.Context, name string, r io.Reader) error {
	p, err := s.readPart(r, true)
	switch {
	case err != nil:
	case len(p.data) == s.partSize:
		err = s.putMultipart(ctx, s.prefix+name, p, r)
	default:
		err = s.retry(ctx, func() error {
			// DisableContentSha256 turns off only the chunked signature. The request signs p.sha256 instead.
			_, err := s.client.PutObject(ctx, s.bucket, s.prefix+name, bytes.NewReader(p.data), int64(len(p.data)),
				p.md5, p.sha256, minio.PutObjectOptions{DisableContentSha256: true})
			return err
		})
	}
	return s.explain("put", name, err)
}

func (s *store) putMultipart(ctx context.Context, key string, first part, rest io.Reader) error {
	var id string
	token := rand.Text()
	err := s.retry(ctx, func() (err error) {
		options := minio.PutObjectOptions{UserMetadata: map[string]string{uploadHeader: token}}
		id, err = s.client.NewMultipartUpload(ctx, s.bucket, key, options)
		return err
	})
	if err != nil {
		return err
	}
	parts, err := s.putParts(ctx, key, id, first, rest)
	if err == nil {
		err = s.retry(ctx, func() error { return s.complete(ctx, key, id, token, parts) })
	}
	if err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
		defer cancel()
		_ = s.client.AbortMultipartUpload(ctx, s.bucket, key, id) // otherwise the bucket's lifecycle rule does it
	}
	return err
}

func (s *store) putParts(ctx context.Context, key, id string, p part, rest io.Reader) (parts []minio.CompletePart, err error) {
	for err == nil && len(p.data) > 0 {
		if len(parts) == maxParts {
			return nil, fmt.Errorf("the backup is larger than %d parts of %d MiB: raise part-size in the URL", maxParts, s.partSize>>20)
		}
		err = s.retry(ctx, func() error {
			stored, err := s.client.PutObjectPart(ctx, s.bucket, key, id, len(parts)+1, bytes.NewReader(p.data), int64(len(p.data)),
				minio.PutObjectPartOptions{Md5Base64: p.md5, Sha256Hex: p.sha256, DisableContentSha256: true})
			if err == nil {
				parts = append(parts, minio.CompletePart{PartNumber: stored.PartNumber, ETag: stored.ETag})
			}
			return err
		})
		if err == nil {
			p, err = s.readPart(rest, false)
		}
	}
	return parts, err
}

// complete also succeeds if the response to an earlier attempt was lost.
func (s *store) complete(ctx context.Context, key, id, token string, parts []minio.CompletePart) error {
	_, err := s.client.CompleteMultipartUpload(ctx, s.bucket, key, id, parts, minio.PutObjectOptions{})
	if minio.ToErrorResponse(err).Code != "NoSuchUpload" {
		return err
	}
	info, statErr := s.client.StatObject(ctx, s.bucket, key, minio.StatObjectOptions{})
	if statErr != nil && temporary(statErr) || info.Metadata.Get(uploadHeader) == token {
		return statErr
	}
	return err
}
