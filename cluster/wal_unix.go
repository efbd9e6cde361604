//go:build unix

package cluster

import (
	"github.com/hashicorp/go-hclog"
	wal "github.com/hashicorp/raft-wal"
)

func openLogFiles(dir string, logger hclog.Logger) (*wal.WAL, error) {
	return wal.Open(dir, wal.WithSegmentSize(segmentSize), wal.WithLogger(logger))
}
