/// Runs work only while the redleader sidecar reports that this pod leads. Start with [redleader.Leader].
module redleader {
    exports redleader;
}
