package uploads

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"path/filepath"
	"slices"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/spec"
)

// lookupPatience is how long a plan waits for a member, or for a mount that hangs.
const lookupPatience = 3 * time.Second

func imageOf(f wire.ImageFile) spec.Image {
	return spec.Image{
		Location: f.Path, Written: f.Written, Format: f.Format, Compression: f.Compression, Checksum: f.Checksum,
		Digest: f.Digest,
	}
}

// LookUp says what the members have of the files of some images. It asks the others only if this one lacks any.
func (s *Store) LookUp(ctx context.Context, files []wire.ImageFile) []wire.UploadState {
	st := s.Record.State()
	known, applied := st.KnownContents(""), inForce(st)
	states, files := make([]wire.UploadState, len(files)), slices.Clone(files)
	for i := range files {
		image := imageOf(files[i])
		files[i].Digest = cmp.Or(image.Content(), known.Of(&image))
		states[i].Stored = s.Size(files[i].Digest) > 0
	}
	if slices.ContainsFunc(states, func(u wire.UploadState) bool { return !u.Stored }) {
		states = s.askAll(ctx, files)
	}
	var spare int64
	if free, err := s.freeSpace(filepath.Dir(s.Dir)); err == nil { // The folder itself comes with the first file.
		spare = max(1, free-KeepFree)
	}
	for i := range states {
		states[i].FreeBytes = spare
		_, named := applied[files[i].Digest]
		states[i].Kept = states[i].Stored && named
	}
	return states
}

// isElsewhere reports whether any member has a file.
func (s *Store) isElsewhere(ctx context.Context, digest string) bool {
	return s.askAll(ctx, []wire.ImageFile{{Digest: digest}})[0].Stored
}

// askAll joins the answers of the members that give one in time.
func (s *Store) askAll(ctx context.Context, files []wire.ImageFile) []wire.UploadState {
	ctx, cancel := context.WithTimeout(ctx, lookupPatience)
	defer cancel()
	members, _ := s.Members(ctx) // It fails only in a server that is ending.
	answers := make(chan []wire.UploadState, len(members))
	for _, m := range members {
		go func() { answers <- s.askAbout(ctx, m, files) }()
	}
	states, answered := make([]wire.UploadState, len(files)), 0
	for i := range files {
		states[i].Stored = s.Size(files[i].Digest) > 0
	}
	for range members {
		select {
		case <-ctx.Done():
			return states
		case one := <-answers:
			if len(one) != len(files) {
				continue
			}
			for i := range states {
				states[i].Stored = states[i].Stored || one[i].Stored
				states[i].AtPath = (states[i].AtPath || answered == 0) && one[i].AtPath
			}
			answered++
		}
	}
	return states
}

// askAbout returns a member's Describe, or nil.
func (s *Store) askAbout(ctx context.Context, m Member, files []wire.ImageFile) (states []wire.UploadState) {
	if m.Self {
		return s.Describe(files)
	}
	question, _ := json.Marshal(files) // It has only strings and numbers.
	answer, err := s.ask(ctx, m, http.MethodPut, "lookup", bytes.NewReader(question))
	if err != nil {
		return nil
	}
	defer answer.Body.Close()
	if json.NewDecoder(answer.Body).Decode(&states) != nil {
		return nil
	}
	return states
}

// Describe says what this member has of some files.
func (s *Store) Describe(files []wire.ImageFile) []wire.UploadState {
	states := make([]wire.UploadState, len(files))
	for i, f := range files {
		states[i].Stored = s.Size(f.Digest) > 0
		states[i].AtPath = !states[i].Stored && platform.Rooted(f.Path) && s.HasLocal != nil &&
			s.HasLocal(imageOf(f), f.Size)
	}
	return states
}

func (s *Store) serveLookup(w http.ResponseWriter, r *http.Request) {
	var files []wire.ImageFile
	if err := json.NewDecoder(r.Body).Decode(&files); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	_ = json.NewEncoder(w).Encode(s.Describe(files)) // An error means that the other member has gone.
}
