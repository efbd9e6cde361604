// Package s3test runs a real S3 server, SeaweedFS, on loopback.
package s3test

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/test/tooltest"
)

// The server's only credentials, and its empty bucket.
const AccessKey, SecretKey, Bucket = "test-access", "test-secret", "backups"

// Start returns a client of a server that runs until the test ends.
func Start(t testing.TB) *minio.Core {
	t.Helper()
	program, err := exec.LookPath("weed")
	if err != nil {
		root := cmp.Or(os.Getenv("NOVAPLAN_LAB_ROOT"), "/var/tmp/novaplan-lab")
		if program, err = exec.LookPath(filepath.Join(root, "s3", "bin", "weed")); err != nil {
			t.Skip("needs weed of SeaweedFS, which make test-all installs if there is micromamba")
		}
	}
	dir, port := t.TempDir(), tooltest.ReservePort()
	config := fmt.Appendf(nil, `{"identities": [{"name": "test", "actions": ["Admin"],
		"credentials": [{"accessKey": %q, "secretKey": %q}]}]}`, AccessKey, SecretKey)
	if err := os.WriteFile(filepath.Join(dir, "s3.json"), config, 0o600); err != nil {
		t.Fatal(err)
	}
	args := strings.Fields(`-logtostderr server -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false -dir=.
		-master.peers=none -master.volumeSizeLimitMB=256 -volume.max=96 -volume.minFreeSpace=0 -s3 -s3.config=s3.json
		-filer.localSocket=filer.sock -s3.localSocket=s3.sock -s3.port.iceberg=0 -s3.port=` + port)
	for flag := range strings.FieldsSeq(`master.port master.port.grpc volume.port volume.port.grpc filer.port
		filer.port.grpc s3.port.grpc`) {
		args = append(args, "-"+flag+"="+tooltest.ReservePort())
	}
	var log strings.Builder
	server := exec.Command(program, args...)
	server.Dir, server.Env, server.Stderr = dir, []string{"HOME=" + dir, "TMPDIR=" + dir}, &log
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	stop := func() { _, _ = server.Process.Kill(), server.Wait() } // It may have ended.
	t.Cleanup(stop)
	client, err := makeBucket(t.Context(), "127.0.0.1:"+port)
	if err != nil {
		stop()
		t.Fatalf("%v\n%s", err, &log)
	}
	return client
}

// makeBucket waits for the server.
func makeBucket(ctx context.Context, address string) (*minio.Core, error) {
	client, err := minio.NewCore(address, &minio.Options{
		Creds: credentials.NewStaticV4(AccessKey, SecretKey, ""), Region: "us-east-1", MaxRetries: 1,
	})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	for {
		err := client.MakeBucket(ctx, Bucket, minio.MakeBucketOptions{})
		if err == nil || loop.Sleep(ctx, time.Second/4) != nil {
			return client, err
		}
	}
}
