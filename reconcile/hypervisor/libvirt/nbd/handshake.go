package nbd

import (
	"fmt"
	"io"
)

const (
	greeting         = "NBDMAGICIHAVEOPT"
	optionMagic      = "IHAVEOPT"
	optionReplyMagic = 0x3e889045565a9
	fixedNewstyle    = 1

	optionGo         = 7
	optionStructured = 8
	optionContexts   = 10

	replyDone    = 1
	replyInfo    = 3
	replyContext = 4
	replyFailed  = 1 << 31

	maxOptionBytes   = 8 << 10
	maxOptionReplies = 64
)

// negotiate sends nothing before it has the greeting, because the socket may lead to another kind of server.
func (c *Client) negotiate(export string, contexts []string) error {
	hello := make([]byte, len(greeting)+2)
	if _, err := io.ReadFull(c.in, hello); err != nil {
		return err
	}
	if string(hello[:len(greeting)]) != greeting {
		return fmt.Errorf("%w: no greeting", errProtocol)
	}
	if _, err := c.conn.Write(be.AppendUint32(nil, fixedNewstyle)); err != nil {
		return err
	}
	if err := c.setOption(optionStructured, nil); err != nil {
		return err
	}
	list := be.AppendUint32(appendText(nil, export), uint32(len(contexts)))
	for _, name := range contexts {
		list = appendText(list, name)
	}
	if err := c.setOption(optionContexts, list); err != nil {
		return err
	}
	if err := c.setOption(optionGo, be.AppendUint16(appendText(nil, export), 0)); err != nil {
		return err
	}
	if c.size < 0 {
		return fmt.Errorf("%w: no size", errProtocol)
	}
	return nil
}

func appendText(p []byte, text string) []byte {
	return append(be.AppendUint32(p, uint32(len(text))), text...)
}

// setOption sends an option, and notes what the replies say about the export.
func (c *Client) setOption(option uint32, data []byte) error {
	if _, err := c.conn.Write(appendText(be.AppendUint32([]byte(optionMagic), option), string(data))); err != nil {
		return err
	}
	for range maxOptionReplies {
		head, err := c.take(20)
		if err != nil {
			return err
		}
		kind, length := be.Uint32(head[12:]), be.Uint32(head[16:])
		if be.Uint64(head) != optionReplyMagic || be.Uint32(head[8:]) != option || length > maxOptionBytes {
			break
		}
		switch body, err := c.take(int(length)); {
		case err != nil, kind == replyDone:
			return err
		case kind&replyFailed != 0:
			return fmt.Errorf("the server refuses: %q", body)
		case kind == replyContext && length > 4:
			c.contexts[string(body[4:])] = be.Uint32(body)
		case kind == replyInfo && length == 12 && be.Uint16(body) == 0:
			c.size = int64(be.Uint64(body[2:]))
		}
	}
	return fmt.Errorf("%w: a bad reply to option %d", errProtocol, option)
}
