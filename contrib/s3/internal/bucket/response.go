// SPDX-License-Identifier: Apache-2.0

package bucket

import (
	"bytes"
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"

	"github.com/aws/smithy-go/middleware"
)

// maxReply bounds a response other than an object. A page of a listing has about 300 KiB.
const maxReply = 32 << 20

// checkedClient fails on a response that has the status of a success and not its content. The SDK would take an empty
// body, or the page of a proxy, for an empty listing or a stored object. It retries the errors of its client.
type checkedClient struct{ transport http.RoundTripper }

// reply has the elements of all XML responses that are checked.
type reply struct {
	XMLName               xml.Name
	Code, Message, Region string
	IsTruncated           *bool
	NextContinuationToken string
	UploadID              string `xml:"UploadId"`
}

const regionHeader = "X-Amz-Bucket-Region"

func (c checkedClient) Do(request *http.Request) (*http.Response, error) {
	response, err := c.transport.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	operation, success := middleware.GetOperationName(request.Context()), response.StatusCode/100 == 2
	if success && operation == "GetObject" && isObject(response) {
		return response, nil
	}
	defer response.Body.Close()
	body, err := io.ReadAll(http.MaxBytesReader(nil, response.Body, maxReply))
	if err != nil {
		return nil, fmt.Errorf("reading the response: %w", err)
	}
	var r reply
	syntaxErr := xml.Unmarshal(body, &r)
	switch {
	case !success: // some servers name the region of the bucket only in the body
		response.Header.Set(regionHeader, cmp.Or(response.Header.Get(regionHeader), r.Region))
	case r.XMLName.Local == "Error":
		return nil, fmt.Errorf("the server answered %s with the error %s: %s", response.Status, r.Code, r.Message)
	default:
		empty := len(bytes.TrimSpace(body)) == 0
		if err := r.check(operation, response.Header, empty, syntaxErr); err != nil {
			return nil, fmt.Errorf("invalid response %s, %.60q: %w: check the endpoint and any proxy", response.Status, body, err)
		}
	}
	checked := *response
	checked.Body = io.NopCloser(bytes.NewReader(body))
	return &checked, nil
}

// isObject reports whether a response has the headers of a backup, and an end that differs from a broken connection.
func isObject(r *http.Response) bool {
	switch kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); kind {
	case "text/html", "text/xml", "application/xml":
		return false
	}
	return r.Header.Get("ETag") != "" && (r.ContentLength >= 0 || len(r.TransferEncoding) > 0)
}

// results are the root elements of the operations that answer in XML.
var results = map[string]string{
	"ListObjectsV2":           "ListBucketResult",
	"GetBucketLocation":       "LocationConstraint",
	"CreateMultipartUpload":   "InitiateMultipartUploadResult",
	"CompleteMultipartUpload": "CompleteMultipartUploadResult",
}

func (r reply) check(operation string, header http.Header, empty bool, syntaxErr error) error {
	root := results[operation]
	if operation == "GetBucketLocation" && r.XMLName.Local == "CreateBucketConfiguration" { // SeaweedFS
		root = r.XMLName.Local
	}
	switch {
	case operation == "GetObject":
		return errors.New("want an object with an ETag and a length")
	case root == "" && !empty:
		return errors.New("want an empty body")
	case root != "" && (syntaxErr != nil || r.XMLName.Local != root):
		return fmt.Errorf("want a complete <%s>", root)
	}
	switch operation {
	case "PutObject", "UploadPart":
		if header.Get("ETag") == "" {
			return errors.New("want an ETag")
		}
	case "CreateMultipartUpload":
		if r.UploadID == "" {
			return errors.New("want an <UploadId>")
		}
	case "ListObjectsV2":
		if r.IsTruncated == nil {
			return errors.New("want <IsTruncated>")
		}
		if *r.IsTruncated && r.NextContinuationToken == "" {
			return errors.New("the listing is truncated, and has no continuation token")
		}
	}
	return nil
}
