package client

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
)

// maxPiece limits the data of a wire.DiskPiece, and maxPieceLine its JSON.
const (
	maxPiece     = 16 << 20
	maxPieceLine = 64 << 10
)

// Download passes each piece of a disk to use, with its data, which use must not keep. The disk is complete only if
// Download succeeds.
func (c *Client) Download(ctx context.Context, req wire.DownloadRequest, use func(wire.DiskPiece, []byte) error) error {
	resp, err := c.do(ctx, http.MethodPost, "/v1/download", req, nil)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	in := bufio.NewReaderSize(resp.Body, maxPieceLine)
	var data []byte
	for {
		var p wire.DiskPiece
		line, err := in.ReadSlice('\n')
		if err == nil {
			err = json.Unmarshal(line, &p)
		}
		if err == nil && (p.Length < 0 || p.Length > maxPiece) {
			err = fmt.Errorf("a piece has %d bytes", p.Length)
		}
		if err == nil {
			data = slices.Grow(data[:0], int(p.Length))[:p.Length]
			_, err = io.ReadFull(in, data)
		}
		switch {
		case err != nil:
			return fmt.Errorf("the download of %s broke off: %w", req.Address, err)
		case p.Error != nil:
			return p.Error
		case p.End:
			return nil
		}
		if err := use(p, data); err != nil {
			return err
		}
	}
}
