package api

import (
	"context"
	"io"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
)

// UploadKeeper is an optional interface of a Planner that takes uploads.
type UploadKeeper interface {
	Uploads() Uploads
}

// Uploads keeps the image files of the host stack's folder.
type Uploads interface {
	LookUp(ctx context.Context, files []wire.ImageFile) []wire.UploadState
	// Append adds a piece to a file of size bytes, unless the file's end isn't at offset.
	Append(ctx context.Context, digest string, size, offset int64, piece io.Reader) (wire.UploadState, error)
	// Keep checks a whole file, and spreads it to the other members. It may return before that is done.
	Keep(ctx context.Context, digest string) (wire.UploadState, error)
}

func (h *Handler) registerUploadRoutes() {
	register(h, viewers(), huma.Operation{
		OperationID: "look-up-uploads", Method: http.MethodPost, Path: "/v1/uploads/lookup", Tags: []string{"apply"},
		Summary: "Whether the servers have the files of images; nothing is changed",
	}, h.lookUpUploads)
	register(h, operators(), huma.Operation{
		OperationID: "append-upload", Method: http.MethodPut, Path: "/v1/uploads/{id}", Tags: []string{"apply"},
		Summary: "Send a piece of an image's file",
		Description: "The id is the file's digest, sha256:HEX. The answer says where the next piece begins; a piece " +
			"that begins elsewhere is ignored.",
		RequestBody: &huma.RequestBody{Required: true, Content: map[string]*huma.MediaType{
			"application/octet-stream": {Schema: &huma.Schema{Type: "string", Format: "binary"}},
		}}, MaxBodyBytes: streamedBody,
	}, h.appendUpload)
	register(h, operators(), huma.Operation{
		OperationID: "keep-upload", Method: http.MethodPost, Path: "/v1/uploads/{id}/keep", Tags: []string{"apply"},
		Summary: "Check an image's file that was sent, and copy it to the other members",
		Description: "Repeat it until the answer says kept, or neither kept nor stored, which asks for the rest " +
			"of the file. The file is removed after a day unless an image of the applied spec has its digest.",
	}, h.keepUpload)
}

type pieceInput struct {
	ID     string `path:"id"`
	Size   int64  `query:"size" required:"true" minimum:"1" doc:"of the whole file, in bytes"`
	Offset int64  `query:"offset" minimum:"0" doc:"of this piece"`
}

// requireUploads returns the store of uploads.
func (h *Handler) requireUploads() (Uploads, error) {
	keeper, ok := h.Planner.(UploadKeeper)
	if !ok {
		return nil, &wire.Error{Code: wire.CodeInvalid, Message: "this controller runs inside a command: it takes no uploads"}
	}
	return keeper.Uploads(), nil
}

func (h *Handler) lookUpUploads(ctx context.Context, req *in[wire.UploadLookup]) (*out[wire.UploadStates], error) {
	store, err := h.requireUploads()
	if err != nil {
		return nil, err
	}
	return respond(wire.UploadStates{Files: store.LookUp(ctx, req.Body.Files)})
}

func (h *Handler) appendUpload(ctx context.Context, req *pieceInput) (*out[wire.UploadState], error) {
	body := callOf(ctx).upload
	defer body.Drain()
	store, err := h.requireUploads()
	if err != nil {
		return nil, err
	}
	body.ExpectImage()
	now, err := store.Append(ctx, req.ID, req.Size, req.Offset, body)
	return &out[wire.UploadState]{Body: now}, err
}

func (h *Handler) keepUpload(ctx context.Context, req *idInput) (*out[wire.UploadState], error) {
	store, err := h.requireUploads()
	if err != nil {
		return nil, err
	}
	now, err := store.Keep(ctx, req.ID)
	if err == nil && now.Kept {
		h.audit(ctx, state.Note{Kind: "upload", Message: "image file " + req.ID + " uploaded"})
	}
	return &out[wire.UploadState]{Body: now}, err
}
