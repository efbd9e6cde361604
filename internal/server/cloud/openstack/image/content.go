package image

import (
	"io"
	"mime"
	"net/http"
	"strconv"
	"time"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/openstack/rest"
)

const (
	octetStream = "application/octet-stream"
	// costOfDownload is the memory of a download's buffers. Reserving it also ends a client that stops reading.
	costOfDownload = 1 << 20
	importMethod   = "web-download"
)

// unsupportedMediaType is the kind of error for a body of the wrong type.
const unsupportedMediaType = cloud.Kind(http.StatusUnsupportedMediaType)

func requireContentType(r *rest.Request, want string) error {
	if got, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); got != want {
		return cloud.Errorf(unsupportedMediaType, "The Content-Type must be %s.", want)
	}
	return nil
}

func upload(r *rest.Request) error {
	if err := requireContentType(r, octetStream); err != nil {
		return err
	}
	size := max(r.ContentLength, 0)
	if text := r.Header.Get("X-Openstack-Image-Size"); text != "" {
		n, err := strconv.ParseUint(text, 10, 63)
		if err != nil {
			return cloud.Errorf(cloud.Invalid, "X-OpenStack-Image-Size must be a number of bytes.")
		}
		size = int64(n)
	}
	return noContent(r, r.View.UploadImage(r.Context(), r.PathValue("id"), r.Exchange.Body(), size))
}

func download(r *rest.Request) error {
	image, err := r.View.Image(r.PathValue("id"))
	if err != nil {
		return err
	}
	if err := r.View.CheckDownload(image); err != nil || image.Block == nil {
		return noContent(r, err)
	}
	if err := r.Exchange.Reserve(r.Context(), costOfDownload); err != nil {
		return err
	}
	if image.Snapshot != nil {
		return downloadSnapshot(r, image)
	}
	content, err := r.View.OpenImage(r.Context(), image)
	if err != nil {
		return err
	}
	defer content.Close()
	r.W.Header().Set("Content-Type", octetStream)
	if image.MD5 != "" && r.Header.Get("Range") == "" {
		r.W.Header().Set("Content-MD5", image.MD5) // in hex, as Glance has it
	}
	http.ServeContent(r.Exchange.Paced(r.W), r.Request, "", time.Time{}, content)
	return nil
}

// downloadSnapshot streams a file from its host. It can only be read from its beginning, so a Range is ignored.
func downloadSnapshot(r *rest.Request, image *cloud.Image) error {
	w := &lateWriter{begin: func() io.Writer {
		r.W.Header().Set("Content-Type", octetStream)
		r.W.Header().Set("Content-Length", strconv.FormatInt(image.Size, 10))
		return r.Exchange.Paced(r.W)
	}}
	err := r.View.ReadSnapshot(r.Context(), image, w)
	if err != nil && w.to != nil {
		panic(http.ErrAbortHandler) // The client must not take a part for the whole.
	}
	return err
}

// lateWriter begins the answer with the first byte, so that an error before it can still be told.
type lateWriter struct {
	begin func() io.Writer
	to    io.Writer
}

// Write implements io.Writer.
func (w *lateWriter) Write(p []byte) (int, error) {
	if w.to == nil {
		w.to = w.begin()
	}
	return w.to.Write(p)
}

func showImportMethods(r *rest.Request) error {
	return r.OK(rest.Object{"import-methods": rest.Object{
		"description": "The ways to import an image.", "type": "array", "value": []string{importMethod},
	}})
}

func importImage(r *rest.Request) error {
	var body struct {
		Method map[string]any `json:"method"`
		// There is one store, which is all of them.
		AllStores   *bool    `json:"all_stores"`
		MustSucceed *bool    `json:"all_stores_must_succeed"`
		Stores      []string `json:"stores"`
	}
	switch err := r.Decode(&body); {
	case err != nil:
		return err
	case body.Method["name"] != importMethod:
		return cloud.Errorf(cloud.Invalid, "The only import method is %s. To send a file, upload it.", importMethod)
	case len(body.Stores) > 0:
		return cloud.Errorf(cloud.Invalid, "There are no stores to choose from.")
	}
	if err := r.View.ImportImage(r.Context(), r.PathValue("id"), text(body.Method["uri"])); err != nil {
		return err
	}
	return r.Reply(http.StatusAccepted, nil)
}
