package server

import (
	"context"
	"io"
	"path/filepath"
	"slices"

	"github.com/novaplan/novaplan/cloud/uploads"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/spec"
)

// openUploads opens this member's store of the images that clients upload.
func (s *server) openUploads() (*uploads.Store, error) {
	return uploads.Open(uploads.Options{
		Dir: filepath.Join(s.conf.DataDir, "uploaded-images"), Record: s.node, Members: s.uploadPeers,
		Dial: s.port.Dial, Quota: s.conf.UploadLimit(), Log: s.log,
	})
}

// uploadPeers lists the members, the healthy ones first.
func (s *server) uploadPeers(ctx context.Context) ([]uploads.Member, error) {
	known, err := s.node.Members(ctx)
	var healthy, others []uploads.Member
	for _, k := range known {
		m := uploads.Member{Name: k.ID, Address: k.Address, Voter: k.Voter, Self: k.ID == s.conf.Name}
		if k.Healthy || k.Leader {
			healthy = append(healthy, m)
		} else {
			others = append(others, m)
		}
	}
	return slices.Concat(healthy, others), err
}

// ReadSnapshot implements cloud.ImageReader.
func (b *apiBackend) ReadSnapshot(ctx context.Context, s *state.DiskSnapshot, w io.Writer) error {
	return b.callLeader(ctx, func(ctx context.Context, c *activeController) error { return c.ReadSnapshot(ctx, s, w) })
}

// FetchImage implements cloud.ImageReader.
func (b *apiBackend) FetchImage(ctx context.Context, image spec.Image) (file disk.File, err error) {
	err = b.callLeader(ctx, func(ctx context.Context, c *activeController) (err error) {
		file, err = c.backend.Source.Fetch(ctx, image, nil)
		return err
	})
	return file, err
}
