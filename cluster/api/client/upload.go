package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/loop"
)

// LookUpUploads asks whether the servers have the files of images.
func (c *Client) LookUpUploads(ctx context.Context, files []wire.ImageFile) ([]wire.UploadState, error) {
	var out wire.UploadStates
	err := c.query(ctx, "/v1/uploads/lookup", wire.UploadLookup{Files: files}, &out)
	if err == nil && len(out.Files) != len(files) {
		err = fmt.Errorf("asked about %d files, the server answered about %d", len(files), len(out.Files))
	}
	return out.Files, err
}

// A file is sent in pieces, so that no request is large or long. Their size follows the speed of the network.
const (
	smallestPiece = 512 << 10
	largestPiece  = 32 << 20
	pieceTime     = time.Second     // a piece that takes less is followed by a larger one
	pieceTimeout  = 2 * time.Minute // for one request
	uploadRetries = 8               // failures in a row, each followed by a longer pause
)

// Upload gives the servers the file of an image, and returns once a majority of them have it. It sends only what they
// lack, and goes on after a broken connection or a change of leader. progress is told how many bytes they have. Unless
// a spec that names the digest comes into force within a day, they remove the file again.
func (c *Client) Upload(ctx context.Context, digest string, file *io.SectionReader, progress func(done int64)) error {
	var have wire.UploadState
	piece, failures, restarts := int64(1), 0, 0 // The first piece only learns what they have.
	for !have.Kept {
		begun := time.Now()
		now, err := c.advanceUpload(ctx, digest, file, have, piece)
		if err != nil {
			if failures++; ctx.Err() != nil || !shouldFailOver(err) || failures > uploadRetries {
				return err
			}
			if err := loop.Sleep(ctx, time.Duration(failures)*handoverPause*2); err != nil {
				return err
			}
			piece = 1
			continue
		}
		if now.Received < have.Received {
			if restarts++; restarts > uploadRetries {
				return errors.New("the leader keeps changing, and each new one needs the file from its beginning")
			}
		}
		if time.Since(begun) < pieceTime {
			piece *= 2
		} else {
			piece /= 2
		}
		have, failures, piece = now, 0, min(max(piece, smallestPiece), largestPiece)
		progress(have.Received)
	}
	return nil
}

// advanceUpload sends the next piece or, after the last, asks the servers to keep the file.
func (c *Client) advanceUpload(
	ctx context.Context, digest string, file *io.SectionReader, have wire.UploadState, piece int64,
) (now wire.UploadState, err error) {
	ctx, cancel := context.WithTimeout(ctx, pieceTimeout)
	defer cancel()
	if have.Stored || have.Received == file.Size() {
		err = c.query(ctx, "/v1/uploads/"+digest+"/keep", nil, &now)
		return now, err
	}
	data := make([]byte, max(0, min(piece, file.Size()-have.Received)))
	if n, err := file.ReadAt(data, have.Received); n < len(data) {
		return now, fmt.Errorf("the file can't be read to its end: %w", err)
	}
	path := fmt.Sprintf("/v1/uploads/%s?size=%d&offset=%d", digest, file.Size(), have.Received)
	header := http.Header{"Content-Type": {"application/octet-stream"}}
	resp, err := c.doWithBytes(ctx, http.MethodPut, path, data, header)
	if err != nil {
		return now, err
	}
	defer resp.Body.Close()
	if err := json.NewDecoder(resp.Body).Decode(&now); err != nil {
		return now, &noResponseError{err}
	}
	return now, nil
}
