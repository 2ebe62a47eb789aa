package main

import (
	"context"
	"net"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// serveHealth serves the health service, and names this server in the metadata of each response.
func serveHealth(listener net.Listener, name string) error {
	named := metadata.Pairs("server", name)
	unary := func(ctx context.Context, request any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
		if err := grpc.SetTrailer(ctx, named); err != nil {
			return nil, err
		}
		return next(ctx, request)
	}
	streaming := func(service any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, next grpc.StreamHandler) error {
		if err := stream.SetHeader(named); err != nil {
			return err
		}
		return next(service, stream)
	}
	server := grpc.NewServer(grpc.UnaryInterceptor(unary), grpc.StreamInterceptor(streaming))
	healthpb.RegisterHealthServer(server, health.NewServer())
	return server.Serve(listener)
}

// checkHealth reports the outcome of unary calls and of a server stream, which share one connection.
func checkHealth(address string) error {
	plaintext := grpc.WithTransportCredentials(insecure.NewCredentials())
	connection, err := grpc.NewClient(address, plaintext, grpc.WithNoProxy())
	if err != nil {
		return err
	}
	client := healthpb.NewHealthClient(connection)
	go func() {
		for range time.Tick(20 * time.Millisecond) {
			out.Print("watch failed ", status.Code(watch(client)))
		}
	}()
	for range time.Tick(20 * time.Millisecond) {
		var trailer metadata.MD
		_, err := client.Check(context.Background(), &healthpb.HealthCheckRequest{}, grpc.Trailer(&trailer))
		if err != nil {
			out.Print("check failed ", status.Code(err))
		} else {
			out.Print("check ", strings.Join(trailer["server"], ","))
		}
	}
	return nil
}

func watch(client healthpb.HealthClient) error {
	stream, err := client.Watch(context.Background(), &healthpb.HealthCheckRequest{})
	for err == nil {
		if _, err = stream.Recv(); err == nil {
			header, _ := stream.Header()
			out.Print("watch ", strings.Join(header["server"], ","))
		}
	}
	return err
}
