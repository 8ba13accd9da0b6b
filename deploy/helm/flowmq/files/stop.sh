if [ -e /secure/ca.pem ]; then export FLOWMQ_SECURE_DIR=/secure; fi
exec flowmq kubernetes stop "$POD_NAME"
