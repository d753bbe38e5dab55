package adminapi

import (
	"context"
	"encoding/json"
	"fmt"

	"felix.dev/felix/broker/internal/base/capability"
	"felix.dev/felix/broker/internal/lifecycle/registry"
	"felix.dev/felix/broker/peer"
)

const methodLog = "shard.log.v1"

// forward runs a request on another broker. It attaches the records if it can, because JSON is slow to decode.
func (a Streams) forward(ctx context.Context, node, method string, req shardOperation) (resp logResponse, err error) {
	out, in := peer.Attached{Value: req}, peer.Attached{Value: &resp}
	if r, ok := req.(*logRequest); ok && a.Capabilities.Enabled(capability.Standby) {
		head := *r
		head.Attached, head.Records = true, nil
		out = peer.Attached{Value: &head, Data: r.Records}
	}
	if err = a.Peers.Transport.Call(ctx, node, method, &out, &in); in.Data != nil {
		resp.Records = in.Data
	}
	return resp, err
}

func (s *Peers) registerLogs(streams *registry.Registry) {
	s.Transport.HandleCall(methodLog, func(ctx context.Context, _ string, body json.RawMessage) (any, error) {
		req := logRequest{Records: peer.Attachment(ctx)}
		if err := json.Unmarshal(body, &req); err != nil {
			return nil, fmt.Errorf("broker: decode shard log request: %w", err)
		}
		resp := req.run(ctx, streams)
		out := &peer.Attached{Value: &resp}
		if req.Attached {
			out.Data, resp.Records = resp.Records, nil
		}
		return out, nil
	})
}
