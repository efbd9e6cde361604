package sim

// payload is an upload into a raw volume. It follows copies as Data does, until a guest writes blocks of its own.
type payload struct {
	Content []byte `json:"content"`
	Size    int64  `json:"size"`
}

// payloadOf returns the payload of a disk or of its backing files, or nil.
func (w *World) payloadOf(h *host, at string) *payload {
	for range maxChain {
		_, v := w.findDisk(h, at)
		switch {
		case v == nil || v.Data != nil:
			return nil
		case v.Format == "raw" && v.Content != nil:
			return &payload{v.Content, v.Size}
		case v.Payload != nil:
			return v.Payload
		}
		at = v.BackingPath
	}
	return nil
}

// setPayload gives a copy the payload of its source, which may be nil.
func (v *volume) setPayload(p *payload) {
	v.Content, v.Size, v.Payload = nil, 0, nil
	switch {
	case p == nil:
	case v.Format == "raw":
		v.Content, v.Size = p.Content, max(p.Size, v.Bytes)
	default:
		v.Payload = p
	}
}
