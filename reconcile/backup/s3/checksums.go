package s3

import (
	"context"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/novaplan/novaplan/internal/loop"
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
	key, wrong := b.segmentKey(checksumProbe, 0), contentMD5([]byte("another text"))
	isAnswered := false
	refuses := isRefusedAsDamaged(ctx, func() error {
		_, err := b.client.PutObject(ctx, b.name, key, strings.NewReader(data), int64(len(data)), wrong, "",
			minio.PutObjectOptions{DisableContentSha256: true})
		isAnswered = err == nil || minio.ToErrorResponse(err).StatusCode != 0
		return err
	})
	if !refuses {
		_ = b.Delete(ctx, checksumProbe) // A file that stays is small, and the next test replaces it.
	}
	refuses = refuses && isRefusedAsDamaged(ctx, func() error {
		id, err := b.client.NewMultipartUpload(ctx, b.name, key, minio.PutObjectOptions{})
		if err != nil {
			return err
		}
		defer func() { _ = b.client.AbortMultipartUpload(ctx, b.name, key, id) }() // It has at most a few bytes.
		_, err = b.client.PutObjectPart(ctx, b.name, key, id, 1, strings.NewReader(data), int64(len(data)),
			minio.PutObjectPartOptions{Md5Base64: wrong, DisableContentSha256: true})
		return err
	})
	if err := ctx.Err(); err != nil {
		return false, err
	}
	if isAnswered {
		b.refuses.Store(&refuses)
	}
	return refuses, nil
}

// isRefusedAsDamaged reports whether the service says that what send offers has a wrong checksum. Some fail in another
// way each time, which proves nothing, so there are only a few attempts.
func isRefusedAsDamaged(ctx context.Context, send func() error) bool {
	const attempts = 3
	for n := 1; ; n++ {
		err := send()
		if code := minio.ToErrorResponse(err).Code; code == "BadDigest" || code == "InvalidDigest" {
			return true
		}
		if err == nil || !mayPass(err) || n == attempts || loop.Sleep(ctx, time.Second) != nil {
			return false
		}
	}
}
