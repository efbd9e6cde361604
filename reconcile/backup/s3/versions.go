package s3

import (
	"context"
	"net/http"
	"strings"

	"github.com/minio/minio-go/v7"
)

// theftProbe is the file that SurvivesTheft tries to destroy. A bucket that passes keeps a version for each test.
const theftProbe = "np-theft-probe"

// SurvivesTheft reports whether the service keeps the data of a file that the key tries to destroy. It tries that, with
// a file of its own, because no setting tells what a policy or a lock allows.
func (b *Bucket) SurvivesTheft(ctx context.Context) (survives bool, err error) {
	key, version := b.segmentKey(theftProbe, 0), ""
	err = b.retry(ctx, "write "+theftProbe, func() error {
		info, err := b.client.PutObject(ctx, b.name, key, strings.NewReader(theftProbe), int64(len(theftProbe)),
			contentMD5([]byte(theftProbe)), "", minio.PutObjectOptions{DisableContentSha256: true})
		version = info.VersionID
		return err
	})
	if err != nil {
		return false, err
	}
	survives = version != "" && version != "null" // Without versions, a write alone replaces a file.
	for _, bypass := range []bool{false, true} {  // A key that may not bypass a lock is refused for asking.
		if survives && err == nil {
			err = b.retry(ctx, "delete "+theftProbe, func() error {
				err := b.client.RemoveObject(ctx, b.name, key, minio.RemoveObjectOptions{VersionID: version, GovernanceBypass: bypass})
				status := minio.ToErrorResponse(err).StatusCode
				if survives = err != nil; status == http.StatusForbidden || status == http.StatusBadRequest {
					return nil
				}
				return err
			})
		}
	}
	if survives || version == "" || version == "null" {
		_ = b.client.RemoveObject(ctx, b.name, key, minio.RemoveObjectOptions{}) // The next test replaces a file that stays.
	}
	return survives && err == nil, err
}
