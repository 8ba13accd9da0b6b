exec flowmq kubernetes stop "$POD_NAME"
