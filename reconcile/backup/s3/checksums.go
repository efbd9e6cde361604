package s3

import (
	"context"
	"strings"

	"github.com/minio/minio-go/v7"
)

// checksumProbe is the file that a service never gets to store if it verifies checksums.
const checksumProbe = "np-checksum-probe"

// RefusesWrongChecksums reports whether the service verifies the checksum that Put sends with all data. It offers an
// object and a part with a wrong one, and remembers the answer.
func (b *Bucket) RefusesWrongChecksums(ctx context.Context) (bool, error) {
	if known := b.refuses.Load(); known != nil {
		return *known, nil
	}
	const data = "The checksum is that of another text."
	key, wrong, refusals := b.segmentKey(checksumProbe, 0), contentMD5([]byte("another text")), 0
	offer := func(send func() error) error {
		return b.retry(ctx, "test its checksums", func() error {
			err := send()
			if code := minio.ToErrorResponse(err).Code; code == "BadDigest" || code == "InvalidDigest" {
				refusals++
				return nil
			}
			return err
		})
	}
	err := offer(func() error {
		_, err := b.client.PutObject(ctx, b.name, key, strings.NewReader(data), int64(len(data)), wrong, "",
			minio.PutObjectOptions{DisableContentSha256: true})
		return err
	})
	if err == nil && refusals == 0 {
		_ = b.Delete(ctx, checksumProbe) // A file that stays is small, and the next test replaces it.
	} else if err == nil {
		err = offer(func() error {
			id, err := b.client.NewMultipartUpload(ctx, b.name, key, minio.PutObjectOptions{})
			if err != nil {
				return err
			}
			defer func() { _ = b.client.AbortMultipartUpload(ctx, b.name, key, id) }() // It has at most a few bytes.
			_, err = b.client.PutObjectPart(ctx, b.name, key, id, 1, strings.NewReader(data), int64(len(data)),
				minio.PutObjectPartOptions{Md5Base64: wrong, DisableContentSha256: true})
			return err
		})
	}
	if err != nil {
		return false, err
	}
	b.refuses.Store(new(refusals == 2))
	return refusals == 2, nil
}
