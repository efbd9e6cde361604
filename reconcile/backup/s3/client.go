package s3

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/spec"
)

const (
	// stall is how long a connection may move no byte.
	stall = 2 * time.Minute
	// patience is how long a failing call is repeated in the middle of work, and firstPatience before any has succeeded.
	patience, firstPatience = 15 * time.Minute, 3 * time.Second
)

// Bucket is a collection of files below a prefix.
type Bucket struct {
	client            *minio.Core
	url, name, prefix string
	answers           atomic.Bool          // the last call has succeeded
	refuses           atomic.Pointer[bool] // see RefusesWrongChecksums

	// Retrying, unless it is nil, is told whenever a call has failed once more, and will be repeated.
	Retrying func(message string)

	// Tests replace these.
	partBytes, segmentParts int
	dial                    func(ctx context.Context, network, address string) (net.Conn, error)
}

// maxParts is the most parts that an object has. AWS allows 10,000, but Scaleway only 1,000.
const maxParts = 1000

// Open returns a bucket without connecting to it. It uses no other credentials than these, and follows no redirect.
func Open(at *spec.Bucket, accessKey, secretKey string) (*Bucket, error) {
	endpoint, err := url.Parse(at.Endpoint)
	if err != nil {
		return nil, err
	}
	b := &Bucket{
		url: at.URL(), name: at.Bucket, prefix: strings.TrimPrefix(at.Prefix+"/", "/"),
		partBytes: 16 << 20, segmentParts: maxParts, dial: (&net.Dialer{Timeout: 20 * time.Second}).DialContext,
	}
	transport := &http.Transport{
		Proxy: http.ProxyFromEnvironment, TLSClientConfig: &tls.Config{}, DisableCompression: true,
		MaxIdleConnsPerHost: partsAtOnce, IdleConnTimeout: 5 * time.Second,
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := b.dial(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return watchedConn{conn}, nil
		},
	}
	if at.CACert != "" {
		transport.TLSClientConfig.RootCAs = x509.NewCertPool()
		transport.TLSClientConfig.RootCAs.AppendCertsFromPEM([]byte(at.CACert))
	}
	b.client, err = minio.NewCore(endpoint.Host, &minio.Options{
		Creds: credentials.NewStaticV4(accessKey, secretKey, ""), Secure: endpoint.Scheme != "http",
		Region: cmp.Or(at.Region, s3utils.GetRegionFromURL(*endpoint), "us-east-1"), Transport: transport, MaxRetries: 1,
		BucketLookup: lookupFor(at.Addressing),
	})
	if err != nil {
		return nil, fmt.Errorf("bucket %s: %w", b.url, err)
	}
	b.client.SetS3EnableDualstack(strings.Contains(endpoint.Host, ".dualstack.")) // Otherwise it prefers another host.
	return b, nil
}

func lookupFor(style spec.Addressing) minio.BucketLookupType {
	switch style {
	case spec.PathAddressing:
		return minio.BucketLookupPath
	case spec.VirtualAddressing:
		return minio.BucketLookupDNS
	}
	return minio.BucketLookupAuto
}

// watchedConn fails once it has stalled in both directions.
type watchedConn struct{ net.Conn }

func (c watchedConn) Read(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(stall)) // If it is closed, the call says so.
	return c.Conn.Read(p)
}

func (c watchedConn) Write(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(stall))
	return c.Conn.Write(p)
}

// retry repeats an idempotent call until it succeeds, is refused, or has failed for too long.
func (b *Bucket) retry(ctx context.Context, action string, call func() error) error {
	err, deadline := call(), time.Now().Add(firstPatience)
	if b.answers.Load() {
		deadline = time.Now().Add(patience)
	}
	for failures := 1; err != nil && mayPass(err) && time.Now().Before(deadline); failures++ {
		if b.Retrying != nil && failures > 1 && ctx.Err() == nil {
			b.Retrying(fmt.Sprintf("bucket %s keeps failing, and is tried until %s: %.200s", b.url,
				deadline.UTC().Format("15:04 MST"), err))
		}
		if loop.Sleep(ctx, loop.Delay(failures, time.Second/4, 30*time.Second)) != nil {
			break
		}
		err = call()
	}
	switch b.answers.Store(err == nil); {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("bucket %s: can't %s: %w", b.url, action, context.Cause(ctx))
	}
	// The cause isn't wrapped: a reader of the file would take the EOF of a connection for that of the file.
	return fmt.Errorf("bucket %s: can't %s: %.500s%s", b.url, action, strings.TrimSuffix(err.Error(), "."), remedy(err))
}

// mayPass reports whether a call that has failed with err may succeed later.
func mayPass(err error) bool {
	switch answer := minio.ToErrorResponse(err); answer.Code {
	case "RequestTimeout", "IncompleteBody", "BadDigest", "InternalError", "SlowDown", "OperationAborted":
		return true
	default:
		status := answer.StatusCode
		return status == 0 && !isUntrusted(err) || status == http.StatusRequestTimeout ||
			status == http.StatusTooManyRequests || status >= 500 && status != http.StatusNotImplemented
	}
}

func isUntrusted(err error) bool { return errors.As(err, new(*tls.CertificateVerificationError)) }

// remedy returns the end of the message for an error.
func remedy(err error) string {
	switch minio.ToErrorResponse(err).Code {
	case "InvalidAccessKeyId", "SignatureDoesNotMatch":
		return ": correct access_key and secret_key in its block"
	case "AccessDenied":
		return ": check the rights of its access_key, and the bucket's locks"
	case "NoSuchBucket":
		return ": create the bucket, or correct its block"
	case "AuthorizationHeaderMalformed", "PermanentRedirect", "InvalidRegion":
		return ": correct region and endpoint in its block"
	case "PathStyleDomainForbidden", "VirtualHostDomainRequired", "SecondLevelDomainForbidden":
		return `: write addressing = "virtual" in its block`
	case "RequestTimeTooSkewed":
		return ": set the controller's clock"
	}
	if isUntrusted(err) {
		return ": set ca_cert in its block"
	}
	return ""
}
